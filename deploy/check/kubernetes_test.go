package check

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
)

// namespace enforces the restricted Pod Security level, and holds the release "c".
type namespace struct {
	*controlPlane
	t                      *testing.T
	name, core, sets, jobs string // the last three are paths
	program                string // Helm
}

func (c *controlPlane) namespace(t *testing.T, name string) *namespace {
	t.Helper()
	c.must(t, "POST /api/v1/namespaces",
		fmt.Sprintf(`{"metadata":{"name":%q,"labels":{"pod-security.kubernetes.io/enforce":"restricted"}}}`, name))
	n := &namespace{c, t, name, "/api/v1/namespaces/" + name, "/apis/apps/v1/namespaces/" + name + "/statefulsets/",
		"/apis/batch/v1/namespaces/" + name + "/jobs/", helmProgram(t)}
	await[corev1.ServiceAccount](t, c, n.core+"/serviceaccounts/default")
	return n
}

func (n *namespace) helm(verb, chart, values string) error {
	args := []string{verb, "c", chart, "--set", values, "--timeout", "2m"}
	if verb == "upgrade" {
		args = append(args, "--reuse-values")
	}
	return n.run(args...)
}

func (n *namespace) run(args ...string) error {
	_, err := output(n.command(n.t, n.program, append(args, "--namespace", n.name)...))
	return err
}

func (n *namespace) mustHelm(verb, chart, values string) {
	n.t.Helper()
	if err := n.helm(verb, chart, values); err != nil {
		n.t.Fatal(err)
	}
}

func (n *namespace) rejects(values, want string) {
	n.t.Helper()
	if err := n.helm("upgrade", chartDir, values); err == nil || !strings.Contains(err.Error(), want) {
		n.t.Errorf("%s: error %v, want %q", values, err, want)
	}
}

func (n *namespace) pod(name string, ok ...func(*corev1.Pod) bool) *corev1.Pod {
	n.t.Helper()
	return await(n.t, n.controlPlane, n.core+"/pods/"+name, ok...)
}

func (n *namespace) claim(pod string) *corev1.PersistentVolumeClaim {
	n.t.Helper()
	return await[corev1.PersistentVolumeClaim](n.t, n.controlPlane, n.core+"/persistentvolumeclaims/data-"+pod)
}

func (n *namespace) awaitDeleted(path string) {
	n.t.Helper()
	until(n.t, path+" is deleted", func() bool {
		err := n.request("GET "+path, "", nil)
		return err != nil && strings.Contains(err.Error(), "404 Not Found")
	})
}

func TestOnKubernetes(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("kube-apiserver is released only for Linux")
	}
	t.Parallel()
	c := startControlPlane(t)
	for name, test := range map[string]func(*namespace){
		"upgrade": testUpgrade, "values": testNewValues,
		"superseded": testSupersededJob, "subcharts": testTwoSubcharts,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(c.namespace(t, name))
		})
	}
}

// A release of 0.4.0 is upgraded, scaled down and up, and gets larger volumes as the manual says.
func testUpgrade(n *namespace) {
	t := n.t
	if err := n.request("POST "+n.core+"/pods", `{"metadata":{"name":"root"},"spec":{"containers":[{"name":"a","image":"a"}]}}`, nil); err == nil ||
		!strings.Contains(err.Error(), "violates PodSecurity") {
		t.Fatalf("the restricted level is not enforced: %v", err)
	}
	n.must(t, "POST /apis/storage.k8s.io/v1/storageclasses",
		`{"metadata":{"name":"disk"},"provisioner":"example.com/disk","allowVolumeExpansion":true}`)
	// Kubernetes stores this size as 1536Mi, which must not count as a change.
	n.mustHelm("install", releasedChart(t, "bd4177f0"), "secretName=s,replicas=4,storage.size=1.5Gi,storage.className=disk")
	n.pod("c-more-4")
	set, claim := await[appsv1.StatefulSet](t, n.controlPlane, n.sets+"c"), n.claim("c-more-4")

	n.rejects("founders=4", "Set founders=3")
	n.mustHelm("upgrade", chartDir, "replicas=3,podLabels.team=a")
	if upgraded := await[appsv1.StatefulSet](t, n.controlPlane, n.sets+"c"); upgraded.UID != set.UID || upgraded.Spec.Template.Labels["team"] != "a" {
		t.Errorf("the upgrade left %v", upgraded)
	}
	n.awaitDeleted(n.core + "/pods/c-more-4")
	n.rejects("fullnameOverride=log", "empty volumes")
	n.rejects("storage.size=1Gi", "cannot shrink")
	n.rejects("storage.className=other", `storage.className "disk"`)
	n.rejects("storage.size=2Gi", "delete statefulset c --cascade=orphan")

	first := n.pod("c-1")
	for _, pod := range []string{"c-1", "c-2", "c-3", "c-more-4"} {
		path := n.core + "/persistentvolumeclaims/" + n.claim(pod).Name
		n.must(t, "PATCH "+path+"/status", `{"status":{"phase":"Bound"}}`) // in place of a provisioner
		n.must(t, "PATCH "+path, `{"spec":{"resources":{"requests":{"storage":"2Gi"}}}}`)
	}
	n.must(t, "DELETE "+n.sets+"c?propagationPolicy=Orphan", "")
	n.awaitDeleted(n.sets + "c")
	n.mustHelm("upgrade", chartDir, "storage.size=2Gi,replicas=4")
	set = await[appsv1.StatefulSet](t, n.controlPlane, n.sets+"c")
	if size := set.Spec.VolumeClaimTemplates[0].Spec.Resources.Requests.Storage(); size.String() != "2Gi" {
		t.Errorf("new claims get %s", size)
	}
	adopted := n.pod("c-1", func(p *corev1.Pod) bool { return len(p.OwnerReferences) == 1 && p.OwnerReferences[0].UID == set.UID })
	if adopted.UID != first.UID {
		t.Error("the pod was replaced")
	}

	env := n.pod("c-more-4").Spec.Containers[0].Env
	if kept := n.claim("c-more-4"); kept.UID != claim.UID || kept.DeletionTimestamp != nil || kept.Labels["app.kubernetes.io/instance"] != "c" {
		t.Errorf("after the scale-down, the claim is %v", kept)
	}
	if !slices.Contains(env, corev1.EnvVar{Name: "CHRONIK_REJOIN", Value: "true"}) {
		t.Errorf("a removed node would not rejoin with %v", env)
	}
}

func testNewValues(n *namespace) {
	t := n.t
	n.must(t, "POST /apis/scheduling.k8s.io/v1/priorityclasses", `{"metadata":{"name":"high"},"value":1000}`)
	done := make(chan error, 1)
	go func() {
		done <- n.helm("install", chartDir, "secretName=s,enabled=true,fullnameOverride=log,priorityClassName=high,podLabels.team=a,"+
			"serviceAccount.create=true,serviceAccount.annotations.role=b,service.annotations.scheme=c,"+
			"apply.file=topics: [],apply.secrets={users},apply.envFrom[0].secretRef.name=passwords")
	}()
	if err := n.finishJob(`{"phase":"Succeeded"}`, done); err != nil {
		t.Fatal(err)
	}
	if pod := n.pod("log-1"); pod.Spec.ServiceAccountName != "log" || *pod.Spec.Priority != 1000 || pod.Labels["team"] != "a" {
		t.Errorf("the pod is %v", pod)
	}
	account := await[corev1.ServiceAccount](t, n.controlPlane, n.core+"/serviceaccounts/log")
	service := await[corev1.Service](t, n.controlPlane, n.core+"/services/log")
	if account.Annotations["role"] != "b" || service.Annotations["scheme"] != "c" {
		t.Errorf("the annotations are %v and %v", account.Annotations, service.Annotations)
	}

	go func() { done <- n.helm("upgrade", chartDir, "apply.file=topic: []") }()
	if err := n.finishJob(failedPod(1), done); err == nil || !strings.Contains(err.Error(), "log-apply") {
		t.Errorf("after a failed Job, the upgrade returned %v", err)
	}
	if job := await[batchv1.Job](t, n.controlPlane, n.jobs+"log-apply"); len(job.Status.Conditions) == 0 ||
		job.Status.Conditions[0].Reason != batchv1.JobReasonPodFailurePolicy {
		t.Errorf("an invalid file did not fail the Job at once: %v", job.Status)
	}
}

// Helm times out and leaves the Job running. After a rollback, its retries must not find a file.
func testSupersededJob(n *namespace) {
	t := n.t
	n.mustHelm("install", chartDir, "insecure=true")
	if n.run("upgrade", "c", chartDir, "--set", "insecure=true,apply.file=a", "--timeout", "1s") == nil {
		t.Fatal("Helm did not wait for the Job")
	}
	// The nodes rejected the file, which is no reason to give up.
	n.must(t, "PATCH "+n.core+"/pods/"+n.jobPod()+"/status", `{"status":`+failedPod(0)+`}`)
	job := await(t, n.controlPlane, n.jobs+"c-apply", func(j *batchv1.Job) bool { return j.Status.Failed == 1 })
	if len(job.Status.Conditions) > 0 {
		t.Errorf("the Job does not retry: %v", job.Status.Conditions)
	}
	file := n.core + "/configmaps/" + job.Spec.Template.Spec.Volumes[0].ConfigMap.Name
	await[corev1.ConfigMap](t, n.controlPlane, file)
	if err := n.run("rollback", "c", "1"); err != nil {
		t.Fatal(err)
	}
	n.awaitDeleted(file)
}

// YAML reads both names as booleans.
func testTwoSubcharts(n *namespace) {
	t := n.t
	parent := t.TempDir()
	writeFile(t, parent+"/Chart.yaml", []byte("{apiVersion: v2, name: shop, version: 1.0.0}"), 0o600)
	for _, name := range []string{"a", "b"} {
		writeFile(t, parent+"/charts/"+name+"/Chart.yaml", []byte("{apiVersion: v2, name: "+name+", version: 1.0.0}"), 0o600)
		if err := os.CopyFS(parent+"/charts/"+name+"/charts/chronik", os.DirFS(chartDir)); err != nil {
			t.Fatal(err)
		}
	}
	n.mustHelm("install", parent, "a.chronik.insecure=true,a.chronik.fullnameOverride=on,b.chronik.insecure=true,b.chronik.fullnameOverride=off,"+
		"b.chronik.founders=1,b.chronik.clusterId="+clusterID)
	n.mustHelm("upgrade", parent, "a.chronik.podLabels.team=a")
	if err := n.helm("upgrade", parent, "b.chronik.fullnameOverride=log"); err == nil || !strings.Contains(err.Error(), "StatefulSet off") {
		t.Errorf("renaming returned %v", err)
	}
}

// failedPod is the status of a pod in which apply has failed, and the check of the file has the exit code.
func failedPod(check int) string {
	return fmt.Sprintf(`{"phase":"Failed","containerStatuses":[{"name":"apply","state":{"terminated":{"exitCode":1}}},
		{"name":"check","state":{"terminated":{"exitCode":%d}}}]}`, check)
}

// jobPod returns the name of the Job's pending pod.
func (n *namespace) jobPod() string {
	n.t.Helper()
	return await(n.t, n.controlPlane, n.core+"/pods?labelSelector=job-name&fieldSelector=status.phase=Pending",
		func(pods *corev1.PodList) bool { return len(pods.Items) > 0 }).Items[0].Name
}

// finishJob ends the pod of the Job in place of a kubelet, and returns Helm's result.
func (n *namespace) finishJob(status string, helm <-chan error) error {
	n.t.Helper()
	pod := n.jobPod()
	if len(helm) > 0 {
		n.t.Fatalf("Helm did not wait for the Job: %v", <-helm)
	}
	n.must(n.t, "PATCH "+n.core+"/pods/"+pod+"/status", `{"status":`+status+`}`)
	return <-helm
}
