package check

import (
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"
)

func composeServices(t *testing.T) types.Services {
	t.Helper()
	o, err := cli.NewProjectOptions([]string{"../compose.yaml"}, cli.WithProfiles([]string{"*"}))
	if err != nil {
		t.Fatal(err)
	}
	p, err := o.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p.Services
}

func TestCompose(t *testing.T) {
	for name, s := range composeServices(t) {
		if s.Build == nil && !strings.ContainsAny(s.Image, ":@") || strings.HasSuffix(s.Image, ":latest") {
			t.Errorf("%s: image %q is not pinned", name, s.Image)
		}
		for _, port := range s.Ports {
			if port.HostIP != "127.0.0.1" {
				t.Errorf("%s publishes %s on %q", name, port.Published, port.HostIP)
			}
		}
	}
}

func TestComposeBuildsTheImageOnce(t *testing.T) {
	services := composeServices(t)
	builders := map[string]string{} // by image
	for name, s := range services {
		if s.Build == nil {
			continue
		}
		if other := builders[s.Image]; other != "" {
			t.Errorf("%s and %s both build %s", name, other, s.Image)
		}
		builders[s.Image] = name
	}
	for name, s := range services {
		if s.Build != nil || !strings.HasPrefix(s.Image, "chronik:") {
			continue
		}
		if _, ok := s.DependsOn[builders[s.Image]]; !ok || s.PullPolicy != types.PullPolicyNever {
			t.Errorf("%s must depend on the service that builds %s, and never pull it", name, s.Image)
		}
	}
}

// Compose stops a service only after the services that depend on it.
func TestComposeStopsTheObjectStoreLast(t *testing.T) {
	nodes := 0
	for name, s := range composeServices(t) {
		store := s.Environment["CHRONIK_OBJECT_STORE"]
		if store == nil {
			continue
		}
		nodes++
		_, endpoint, _ := strings.Cut(*store, "endpoint=http://")
		server, _, _ := strings.Cut(endpoint, ":")
		if _, ok := s.DependsOn[server]; !ok {
			t.Errorf("%s must depend on %q, to which it writes a restore point when it stops", name, server)
		}
	}
	if nodes != 3 {
		t.Errorf("%d nodes have an object store, want 3", nodes)
	}
}

func TestExemplarsLinkToJaeger2(t *testing.T) {
	jaeger := composeServices(t)["jaeger"]
	if !strings.HasPrefix(jaeger.Image, "jaegertracing/jaeger:2.") {
		t.Fatalf("%q is not Jaeger 2", jaeger.Image)
	}
	type link struct{ Name, URL string }
	var file struct {
		Datasources []struct {
			JSONData struct{ ExemplarTraceIDDestinations []link }
		}
	}
	readYAML(t, "../grafana/provisioning/datasources/prometheus.yaml", &file)
	want := link{"trace_id", "http://localhost:" + jaeger.Ports[0].Published + "/trace/$${__value.raw}"}
	if got := file.Datasources[0].JSONData.ExemplarTraceIDDestinations; len(got) != 1 || got[0] != want {
		t.Errorf("exemplar links %v, want %v", got, want)
	}
}
