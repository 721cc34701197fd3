// Package check decodes the files in deploy/ with the types of the programs that
// consume them, so that a misspelled field is an error. It is a separate module to
// keep those programs out of Chronik's dependencies. "make helm" runs it.
package check

import (
	"bytes"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"
)

// chart is what "helm template" rendered, strictly decoded.
type chart struct {
	sets     []appsv1.StatefulSet
	services []corev1.Service
	outside  []corev1.Service // of one pod each, for clients outside
	budgets  []policyv1.PodDisruptionBudget
	accounts []corev1.ServiceAccount
	files    []corev1.ConfigMap
	jobs     []batchv1.Job
}

func decode[T any](t *testing.T, doc []byte, list *[]T) {
	t.Helper()
	// yaml.UnmarshalStrict takes names of any case; the API server does not.
	text, err := yaml.YAMLToJSONStrict(doc)
	if err != nil {
		t.Fatalf("%v in\n%s", err, doc)
	}
	var v T
	if faults, err := json.UnmarshalStrict(text, &v); err != nil || len(faults) > 0 {
		t.Fatalf("%v %v in\n%s", err, faults, doc)
	}
	*list = append(*list, v)
}

// render runs "helm template" on the chart in dir.
func render(t *testing.T, dir string, args ...string) (c chart) {
	t.Helper()
	raw, err := helm(t, append([]string{"template", "c", dir}, args...)...)
	if err != nil {
		t.Fatal(err)
	}
	for _, doc := range bytes.Split(raw, []byte("\n---\n")) {
		var k struct{ Kind string }
		if err := yaml.Unmarshal(doc, &k); err != nil {
			t.Fatal(err)
		}
		switch k.Kind {
		case "":
		case "StatefulSet":
			decode(t, doc, &c.sets)
		case "Service":
			decode(t, doc, &c.services)
		case "PodDisruptionBudget":
			decode(t, doc, &c.budgets)
		case "ServiceAccount":
			decode(t, doc, &c.accounts)
		case "ConfigMap":
			decode(t, doc, &c.files)
		case "Job":
			decode(t, doc, &c.jobs)
		default:
			t.Errorf("nothing checks a %s", k.Kind)
		}
	}
	c.services = slices.DeleteFunc(c.services, func(s corev1.Service) bool {
		single := s.Spec.Selector[podName] != ""
		if single {
			c.outside = append(c.outside, s)
		}
		return single
	})
	if len(c.sets) == 0 || len(c.services) != 2 || len(c.budgets) != 1 {
		t.Fatalf("%d sets, %d services, %d budgets", len(c.sets), len(c.services), len(c.budgets))
	}
	return c
}

// podName is the label that Kubernetes gives each pod of a set.
const podName = "statefulset.kubernetes.io/pod-name"

func selects(selector, labels map[string]string) bool {
	for k, v := range selector {
		if labels[k] != v {
			return false
		}
	}
	return len(selector) > 0
}

func TestChart(t *testing.T) {
	for _, values := range []string{
		"replicas=3",
		"replicas=5,antiAffinity=required,opsPort=9100",
		"founders=5,replicas=5,shutdownTimeout=60",
		"replicas=4,external.domain=logs.example.com",
		"secretName=,insecure=true",
		"insecure=true",
		"extraSecrets={tls,oidc}",
		"enabled=true,global.a=b,fullnameOverride=log,podLabels.team=a,replicas=4,external.domain=logs.example.com",
	} {
		t.Run(values, func(t *testing.T) {
			c := render(t, chartDir, "--set", "secretName=chronik,"+values)
			checkSets(t, c)
			checkOutside(t, c)
			if (len(c.outside) > 0) != strings.Contains(values, "external.domain") {
				t.Errorf("%d external services", len(c.outside))
			}
		})
	}
}

func TestServiceAccountTokenIsOptIn(t *testing.T) {
	for values, want := range map[string]bool{"secretName=chronik": false, "secretName=chronik,automountServiceAccountToken=true": true} {
		for _, set := range render(t, chartDir, "--set", values).sets {
			if got := set.Spec.Template.Spec.AutomountServiceAccountToken; got == nil || *got != want {
				t.Errorf("%s: %s does not set it to %v", values, set.Name, want)
			}
		}
	}
}

func TestAllowLists(t *testing.T) {
	for value, flag := range map[string]string{"pushAllow": "--push-allow", "mirrorAllow": "--mirror-allow"} {
		want := flag + "=*.example.com:9093,10.0.0.0/8"
		for _, set := range render(t, chartDir, "--set", "secretName=chronik,replicas=4,"+value+"={*.example.com:9093,10.0.0.0/8}").sets {
			if args := set.Spec.Template.Spec.Containers[0].Args; !slices.Contains(args, want) {
				t.Errorf("%s lacks %s: %q", set.Name, want, args)
			}
		}
	}
}

func checkSets(t *testing.T, c chart) {
	var nodes *corev1.Service
	for i := range c.services {
		if c.services[i].Spec.ClusterIP == corev1.ClusterIPNone {
			nodes = &c.services[i]
		}
	}
	if nodes == nil || !nodes.Spec.PublishNotReadyAddresses {
		t.Fatal("no headless service that publishes nodes before they are ready: founders can't find each other")
	}
	if b := c.budgets[0].Spec.MaxUnavailable; b == nil || b.IntValue() != 1 {
		t.Errorf("disruption budget %v, want 1", b)
	}
	for i := range c.sets {
		s := &c.sets[i]
		labels := s.Spec.Template.Labels
		if !selects(s.Spec.Selector.MatchLabels, labels) || !selects(c.budgets[0].Spec.Selector.MatchLabels, labels) {
			t.Errorf("%s: a selector does not match the pods' labels %v", s.Name, labels)
		}
		for _, service := range c.services {
			if !selects(service.Spec.Selector, labels) {
				t.Errorf("service %s does not match the pods of %s", service.Name, s.Name)
			}
		}
		if s.Spec.ServiceName != nodes.Name {
			t.Errorf("%s: pods are named by %q, want %q", s.Name, s.Spec.ServiceName, nodes.Name)
		}
		checkPod(t, s, nodes.Name)
	}
}

// Each node has a service of its own for clients outside, or none has, and is
// advertised there under the name that the service asks for.
func checkOutside(t *testing.T, c chart) {
	pods := 0
	for i := range c.sets {
		s := &c.sets[i]
		container := &s.Spec.Template.Spec.Containers[0]
		for n := range *s.Spec.Replicas {
			if len(c.outside) == 0 {
				continue
			}
			pods++
			name := s.Name + "-" + strconv.Itoa(int(s.Spec.Ordinals.Start+n))
			at := slices.IndexFunc(c.outside, func(o corev1.Service) bool { return o.Spec.Selector[podName] == name })
			if at < 0 {
				t.Errorf("no service leads to %s", name)
				continue
			}
			o := &c.outside[at]
			if !o.Spec.PublishNotReadyAddresses {
				t.Errorf("%s is unreachable while it is not ready, although it may lead partitions", name)
			}
			host := o.Annotations["external-dns.alpha.kubernetes.io/hostname"]
			for _, p := range o.Spec.Ports {
				told := "EXTERNAL://" + strings.Replace(host, name, "$(POD_NAME)", 1) + ":" + strconv.Itoa(int(p.Port))
				if !slices.ContainsFunc(container.Args, func(arg string) bool {
					return strings.HasPrefix(arg, "--"+p.Name+"-advertise=") && strings.HasSuffix(arg, ","+told)
				}) {
					t.Errorf("%s does not advertise %s: %q", name, told, container.Args)
				}
				if !slices.ContainsFunc(container.Ports, func(c corev1.ContainerPort) bool {
					return c.Name == p.TargetPort.String() && c.ContainerPort == p.Port
				}) {
					t.Errorf("%s has no port %s", name, p.TargetPort.String())
				}
			}
		}
	}
	if pods != len(c.outside) {
		t.Errorf("%d services for %d pods", len(c.outside), pods)
	}
}

func checkPod(t *testing.T, s *appsv1.StatefulSet, names string) {
	t.Helper()
	pod := &s.Spec.Template.Spec
	c := &pod.Containers[0]
	for _, arg := range c.Args {
		name, list, _ := strings.Cut(arg, "=")
		if name != "--peers" {
			continue
		}
		if s.Spec.PodManagementPolicy != appsv1.ParallelPodManagement {
			t.Errorf("%s: founders are started one after the other, but wait for each other", s.Name)
		}
		for _, peer := range strings.Split(list, ",") {
			if !strings.Contains(peer, "@"+s.Name+"-") || !strings.Contains(peer, "."+names+".") {
				t.Errorf("%s: peer %s is no name of service %s", s.Name, peer, names)
			}
		}
	}
	checkSecret(t, s)
	checkGrace(t, s)
	sc, pc := c.SecurityContext, pod.SecurityContext
	if sc == nil || !*sc.ReadOnlyRootFilesystem || *sc.AllowPrivilegeEscalation ||
		!slices.Equal(sc.Capabilities.Drop, []corev1.Capability{"ALL"}) {
		t.Errorf("%s: container %+v", s.Name, sc)
	}
	if pc == nil || !*pc.RunAsNonRoot || *pc.RunAsUser != 65532 || *pc.FSGroup != 65532 ||
		pc.SeccompProfile.Type != corev1.SeccompProfileTypeRuntimeDefault {
		t.Errorf("%s: pod %+v", s.Name, pc)
	}
	health := "http"
	if slices.ContainsFunc(c.Args, func(arg string) bool { return strings.HasPrefix(arg, "--ops=") }) {
		health = "ops"
	}
	for want, p := range map[string]*corev1.Probe{"/livez": c.LivenessProbe, "/readyz": c.ReadinessProbe} {
		if p == nil || p.HTTPGet.Path != want || p.HTTPGet.Port.String() != health ||
			!slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == health }) {
			t.Errorf("%s: probe %+v, want %s", s.Name, p, want)
		}
	}
	if c.Resources.Limits.Memory().IsZero() {
		t.Errorf("%s has no memory limit, which a node fits itself into", s.Name)
	}
	if v := s.Spec.VolumeClaimTemplates; len(v) != 1 || v[0].Name != c.VolumeMounts[0].Name {
		t.Errorf("%s: volumes %v, mounts %v", s.Name, v, c.VolumeMounts)
	}
}

// checkSecret wants a secret file that the node can read and nobody else, or the
// flag that does without.
func checkSecret(t *testing.T, s *appsv1.StatefulSet) {
	t.Helper()
	pod := &s.Spec.Template.Spec
	c := &pod.Containers[0]
	const flag = "--secret-file="
	at := slices.IndexFunc(c.Args, func(arg string) bool { return strings.HasPrefix(arg, flag) })
	if at < 0 {
		if !slices.Contains(c.Args, "--insecure") {
			t.Errorf("%s has no secret file, and does not say --insecure", s.Name)
		}
		return
	}
	dir := path.Dir(strings.TrimPrefix(c.Args[at], flag))
	for _, mount := range c.VolumeMounts {
		for _, v := range pod.Volumes {
			if mount.MountPath != dir || mount.SubPath != "" || v.Name != mount.Name || v.Secret == nil {
				continue
			}
			if mode := v.Secret.DefaultMode; v.Secret.SecretName == "" || mode == nil || *mode != 0o440 {
				t.Errorf("%s: secret %+v", s.Name, v.Secret)
			}
			return
		}
	}
	t.Errorf("%s: nothing is mounted at %s", s.Name, dir)
}

// checkGrace wants Kubernetes to wait for all that a node does after SIGTERM, and
// the pods of a set that is restarted beside the founders to wait for them.
func checkGrace(t *testing.T, s *appsv1.StatefulSet) {
	t.Helper()
	pod := &s.Spec.Template.Spec
	var sum time.Duration
	takes := map[string]time.Duration{}
	joins := false
	for _, arg := range pod.Containers[0].Args {
		joins = joins || strings.HasPrefix(arg, "--join=")
		name, value, _ := strings.Cut(arg, "=")
		if !strings.HasPrefix(name, "--shutdown-") {
			continue
		}
		d, err := time.ParseDuration(value)
		if err != nil {
			t.Errorf("%s: %s: %v", s.Name, arg, err)
		}
		takes[name] = d
		sum += d
	}
	if g := pod.TerminationGracePeriodSeconds; g == nil || float64(*g) <= sum.Seconds() {
		t.Errorf("%s: a shutdown of %v is cut short", s.Name, sum)
	}
	if takes["--shutdown-timeout"] == 0 || takes["--shutdown-delay"] == 0 || (takes["--shutdown-hold"] > 0) != joins {
		t.Errorf("%s: %v", s.Name, takes)
	}
}
