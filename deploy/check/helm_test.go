package check

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const (
	chartDir = "../helm/chronik"
	manual   = "../../docs/operations/KUBERNETES.md"

	clusterID = "6a82b0e8-d959-4886-97f5-10bdaaf00ac8"
)

// output returns a command's stdout; the error includes all that it printed.
func output(cmd *exec.Cmd) ([]byte, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("%s: %w\n%s%s", cmd.Path, err, out, &stderr)
	}
	return bytes.TrimSpace(out), nil
}

// tool returns the path that deploy/tool prints.
func tool(t *testing.T, name string) string {
	t.Helper()
	found, err := output(exec.CommandContext(t.Context(), "../tool", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(found)
}

func helmProgram(t *testing.T) string {
	t.Helper()
	if program := os.Getenv("CHRONIK_HELM"); program != "" {
		return program
	}
	return tool(t, "helm")
}

// helm runs a command that needs no cluster.
func helm(t *testing.T, args ...string) ([]byte, error) {
	t.Helper()
	if !slices.Contains(args, "--kube-version") {
		args = append(args, "--kube-version", "1.31.0")
	}
	return output(exec.CommandContext(t.Context(), helmProgram(t), args...))
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	raw, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func readYAML(t *testing.T, name string, into any) {
	t.Helper()
	if err := yaml.Unmarshal(readFile(t, name), into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

func writeFile(t *testing.T, name string, content []byte, mode os.FileMode) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, content, mode); err != nil {
		t.Fatal(err)
	}
}

// releases lists the directories with Chart.yaml and values.yaml of each earlier release.
func releases(t *testing.T) []string {
	t.Helper()
	dirs, err := filepath.Glob("testdata/*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("no releases in testdata: %v", err)
	}
	return dirs
}

func TestChartLint(t *testing.T) {
	if _, err := helm(t, "lint", "--strict", chartDir, "--set", "secretName=chronik"); err != nil {
		t.Error(err)
	}
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"secretName=":                     "--set insecure=true",
		"secretName=s,founders=5":         "as many replicas as founders",
		"secretName=s,replica=5":          "not allowed",
		"secretName=s,clusterId=null-id":  "clusterId",
		"secretName=s,extraSecrets={a,a}": "extraSecrets",
		"secretName=s,extraSecrets={a/b}": "extraSecrets",

		"secretName=s,enabled=false":                                                 "condition: chronik.enabled",
		"secretName=s,fullnameOverride=Log":                                          "fullnameOverride",
		"secretName=s,podLabels.chronik/set=a":                                       "Remove it from podLabels",
		"secretName=s,serviceAccount.annotations.a=b":                                "serviceAccount.create=true",
		"secretName=s,apply.file=a,apply.configMap=b":                                "only one",
		"secretName=s,apply.file.topics=a":                                           "string",
		`secretName=s,apply.file=a,apply.podLabels.app\.kubernetes\.io/name=chronik`: "Remove it from apply.podLabels",
	} {
		if _, err := helm(t, "template", "c", chartDir, "--set", values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", values, err, want)
		}
	}
}

// "helm upgrade --reuse-values" renders the new templates with the installed chart's
// values.yaml. The result must equal that of an upgrade without the flag.
func TestUpgradeWithReusedValues(t *testing.T) {
	for _, release := range releases(t) {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(chartDir)); err != nil {
			t.Fatal(err)
		}
		writeFile(t, dir+"/values.yaml", readFile(t, release+"/values.yaml"), 0o600)
		for _, values := range []string{
			"insecure=true",
			"secretName=s,replicas=5,opsPort=9100,external.domain=logs.example.com,extraSecrets={tls}",
			"insecure=true,racks.list={a,b,c},founders=1,apply.file=a,serviceAccount.create=true,clusterId=" + clusterID,
		} {
			t.Run(filepath.Base(release)+"/"+values, func(t *testing.T) {
				args := []string{"--is-upgrade", "--set", values}
				if got, want := render(t, dir, args...), render(t, chartDir, args...); !reflect.DeepEqual(got, want) {
					t.Errorf("chronik.defaults in _helpers.tpl differs from values.yaml:\n got %v %v\nwant %v %v",
						got.sets, got.outside, want.sets, want.outside)
				}
			})
		}
	}
}

// With clusterId, every pod expects the cluster, and can find it through a pod other than itself.
func TestClusterID(t *testing.T) {
	const domain = ".c-nodes.default.svc.cluster.local:7070"
	for values, founder := range map[string]string{
		"founders=1,replicas=3":                        "--peers=1@c-1" + domain,
		"founders=1,replicas=3,clusterId=" + clusterID: "--join=c-more-2" + domain,
		"founders=1,replicas=1,clusterId=" + clusterID: "--peers=1@c-1" + domain,
		"founders=2,replicas=3,clusterId=" + clusterID: "--peers=1@c-1" + domain + ",2@c-2" + domain,
	} {
		for i, set := range render(t, chartDir, "--namespace", "default", "--set", "insecure=true,"+values).sets {
			args := set.Spec.Template.Spec.Containers[0].Args
			flags := strings.Join(args, " ")
			if strings.Contains(flags, "--cluster-id") != strings.Contains(values, clusterID) ||
				strings.Contains(values, clusterID) && !slices.Contains(args, "--cluster-id="+clusterID) ||
				strings.Contains(flags, "--peers") == strings.Contains(flags, "--join") || i == 0 && !slices.Contains(args, founder) {
				t.Errorf("%s: %s has the arguments %q", values, set.Name, args)
			}
		}
	}
}

func TestDefaultsKeepExplicitZero(t *testing.T) {
	c := render(t, chartDir, "--set", "insecure=true,replicas=4,shutdownDelay=0,shutdownHold=0")
	args := c.sets[1].Spec.Template.Spec.Containers[0].Args
	if !slices.Contains(args, "--shutdown-delay=0s") || !slices.Contains(args, "--shutdown-hold=0s") {
		t.Errorf("arguments %q", args)
	}
}

// Under a tag that was released before, pods would start the old image with new flags.
func TestImageTagIsNew(t *testing.T) {
	image := render(t, chartDir, "--set", "insecure=true").sets[0].Spec.Template.Spec.Containers[0].Image
	var current, released struct{ Version, AppVersion string }
	readYAML(t, chartDir+"/Chart.yaml", &current)
	for _, release := range releases(t) {
		readYAML(t, release+"/Chart.yaml", &released)
		if strings.HasSuffix(image, ":"+released.AppVersion) || current.Version == released.Version {
			t.Errorf("%s has %+v; raise both in Chart.yaml", release, released)
		}
	}
	if !bytes.Contains(readFile(t, manual), []byte("/"+image+" .")) {
		t.Errorf("%s does not build %s", manual, image)
	}
}

// The manual's example mounts each file that it names, in a mode that nodes accept.
func TestCertificatesAndClientSecretAreMounted(t *testing.T) {
	example := t.TempDir() + "/values.yaml"
	writeFile(t, example, regexp.MustCompile("(?m)^extraSecrets:[^`]+").Find(readFile(t, manual)), 0o600)
	for _, set := range render(t, chartDir, "--values", example, "--set", "secretName=s,replicas=4").sets {
		pod := set.Spec.Template.Spec
		c := pod.Containers[0]
		secrets := map[string]string{} // by directory
		for _, m := range c.VolumeMounts {
			for _, v := range pod.Volumes {
				// Kubernetes does not update a subPath mount when the Secret changes.
				if mode := v.Secret.DefaultMode; v.Name == m.Name && m.SubPath == "" && mode != nil && *mode == 0o440 {
					secrets[m.MountPath] = v.Secret.SecretName
				}
			}
		}
		for variable, want := range map[string]string{
			"CHRONIK_TLS_CERT": "chronik-tls", "CHRONIK_TLS_KEY": "chronik-tls", "CHRONIK_OIDC_CLIENT_SECRET_FILE": "chronik-oidc",
		} {
			if !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == variable && secrets[path.Dir(e.Value)] == want }) {
				t.Errorf("%s: %s names no file of Secret %s; mounted: %v", set.Name, variable, want, secrets)
			}
		}
	}
}
