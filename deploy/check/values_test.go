package check

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestApplyJob(t *testing.T) {
	const text = "\ufefftopics:\r\n  - {name: no, configs: {retention.ms: 604800000}}\r\n---\r\n# {{ .Release.Name }} \"é\" \\ \t$(HOME)\n\n"
	file := t.TempDir() + "/resources.yaml"
	writeFile(t, file, []byte(text), 0o600)
	if c := render(t, chartDir, "--set", "insecure=true"); len(c.jobs)+len(c.files)+len(c.accounts) > 0 {
		t.Error("the default values add a Job, a ConfigMap or a service account")
	}
	const common = "apply -f /apply --wait=93s --server=c.shop.svc.cluster.local:"
	for values, want := range map[string]struct{ args, mounts string }{
		"insecure=true,service.http=80": {common + "80", "/apply=c-apply"},
		"insecure=true,apply.configMap=own,apply.prune=true,apply.allowDataLoss=true": {
			common + "8080 --prune --allow-data-loss", "/apply=own"},
		"secretName=s,apply.secrets={users},external.domain=example.com": {
			common + "8080 --secret-file=/secret/chronik.secret", "/apply=c-apply /secret=s /secrets/users=users"},
	} {
		args := []string{"--namespace", "shop", "--set", values}
		own := strings.Contains(values, "configMap")
		if !own {
			args = append(args, "--set-file", "apply.file="+file)
		}
		c := render(t, chartDir, args...)
		pod := c.jobs[0].Spec.Template
		if own != (len(c.files) == 0) || !own && c.files[0].Data[pod.Spec.Volumes[0].ConfigMap.Items[0].Key] != text {
			t.Errorf("%s: the file became %v", values, c.files)
		}
		if deadline := *c.jobs[0].Spec.ActiveDeadlineSeconds; len(c.jobs) != 1 || deadline >= 300 {
			t.Errorf("%s: %d Jobs; a deadline of %d s must be within Helm's default timeout", values, len(c.jobs), deadline)
		}
		if got := strings.Join(pod.Spec.Containers[0].Args, " "); got != want.args {
			t.Errorf("%s: the arguments are %s", values, got)
		}
		if got := mounts(&pod.Spec); got != want.mounts {
			t.Errorf("%s: the mounts are %s", values, got)
		}
		if selects(c.budgets[0].Spec.Selector.MatchLabels, pod.Labels) ||
			slices.ContainsFunc(c.services, func(s corev1.Service) bool { return selects(s.Spec.Selector, pod.Labels) }) {
			t.Errorf("%s: the Job's pod counts as a node: %v", values, pod.Labels)
		}
	}
}

func TestApplyJobCannotMountAnotherRevisionsFile(t *testing.T) {
	seen := map[string]bool{}
	for _, values := range []string{"apply.file=a", "apply.file=b", "apply.file=a,apply.prune=true", "apply.file=a,apply.allowDataLoss=true"} {
		key := render(t, chartDir, "--set", "insecure=true,"+values).jobs[0].Spec.Template.Spec.Volumes[0].ConfigMap.Items[0].Key
		if seen[key] {
			t.Errorf("%s: the key %s is not new", values, key)
		}
		seen[key] = true
	}
}

func TestServiceAccountAutomount(t *testing.T) {
	for values, want := range map[string]bool{"": false, ",serviceAccount.automount=true": true, ",automountServiceAccountToken=true": true} {
		if got := *render(t, chartDir, "--set", "insecure=true"+values).sets[0].Spec.Template.Spec.AutomountServiceAccountToken; got != want {
			t.Errorf("%q: %v", values, got)
		}
	}
}

// mounts lists a pod's ConfigMaps and Secrets as PATH=NAME.
func mounts(pod *corev1.PodSpec) string {
	var list []string
	for _, m := range pod.Containers[0].VolumeMounts {
		v := pod.Volumes[slices.IndexFunc(pod.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })]
		if v.ConfigMap != nil {
			list = append(list, m.MountPath+"="+v.ConfigMap.Name)
		} else {
			list = append(list, m.MountPath+"="+v.Secret.SecretName)
		}
	}
	return strings.Join(list, " ")
}

func TestConditionalSubchart(t *testing.T) {
	parent := t.TempDir()
	if err := os.CopyFS(parent+"/charts/chronik", os.DirFS(chartDir)); err != nil {
		t.Fatal(err)
	}
	writeFile(t, parent+"/Chart.yaml", []byte(`{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: chronik, version: "*", condition: chronik.enabled}]}`), 0o600)
	const values = "global.team=a,chronik.insecure=true,chronik.fullnameOverride=log,chronik.enabled="
	if c := render(t, parent, "--set", values+"true"); c.sets[0].Name != "log" || c.services[1].Name != "log" {
		t.Errorf("the names are %s and %s", c.sets[0].Name, c.services[1].Name)
	}
	if out, err := helm(t, "template", "c", parent, "--set", values+"false"); err != nil || len(out) > 0 {
		t.Errorf("the disabled chart renders %s, %v", out, err)
	}
}

func TestRegistryChartNamesItsImage(t *testing.T) {
	dir, version := t.TempDir(), mustRunIn(t, ".", "../release", "version")
	for image, valid := range map[string]bool{"ghcr.io/owner/log": true, "ghcr.io/Owner/log": false, "": false} {
		cmd := exec.CommandContext(t.Context(), "../release", "chart", image, dir)
		cmd.Env = append(os.Environ(), "HELM="+helmProgram(t))
		if _, err := output(cmd); (err == nil) != valid {
			t.Errorf("%q: %v", image, err)
		}
	}
	c := render(t, dir+"/chronik-"+version+".tgz", "--set", "insecure=true")
	if got := c.sets[0].Spec.Template.Spec.Containers[0].Image; got != "ghcr.io/owner/log:"+version {
		t.Errorf("the image is %s", got)
	}
}
