package check

import (
	"fmt"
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
	args := []string{verb, "c", chart, "--namespace", n.name, "--set", values, "--timeout", "2m"}
	if verb == "upgrade" {
		args = append(args, "--reuse-values")
	}
	_, err := output(n.command(n.t, n.program, args...))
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
	for name, test := range map[string]func(*namespace){"upgrade": testUpgrade, "values": testNewValues} {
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
	if err := n.finishJob(corev1.PodSucceeded, done); err != nil {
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
	if err := n.finishJob(corev1.PodFailed, done); err == nil || !strings.Contains(err.Error(), "log-apply") {
		t.Errorf("after a failed Job, the upgrade returned %v", err)
	}
}

// finishJob ends the pod of the Job in place of a kubelet, and returns Helm's result.
func (n *namespace) finishJob(phase corev1.PodPhase, helm <-chan error) (err error) {
	t := n.t
	t.Helper()
	var pod corev1.Pod
	until(t, "the Job has a pod", func() bool {
		var pods corev1.PodList
		if len(helm) > 0 {
			t.Fatalf("Helm did not wait for the Job: %v", <-helm)
		}
		if n.request("GET "+n.core+"/pods?labelSelector=job-name&fieldSelector=status.phase=Pending", "", &pods) != nil || len(pods.Items) == 0 {
			return false
		}
		pod = pods.Items[0]
		return true
	})
	if phase == corev1.PodFailed {
		n.skipRetries(pod.Labels[batchv1.JobNameLabel])
	}
	n.must(t, "PATCH "+n.core+"/pods/"+pod.Name+"/status", fmt.Sprintf(`{"status":{"phase":%q}}`, phase))
	return <-helm
}

// skipRetries saves the 30 seconds that Kubernetes waits between a Job's three attempts.
func (n *namespace) skipRetries(job string) {
	n.t.Helper()
	n.must(n.t, "PATCH "+n.jobs+job, `{"spec":{"backoffLimit":0}}`)
}
