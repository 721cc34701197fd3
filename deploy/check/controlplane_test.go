package check

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// controlPlane is etcd, kube-apiserver and the controllers of StatefulSets and Jobs, on loopback.
// Without a scheduler or a kubelet, pods are created but never run.
type controlPlane struct {
	dir, url, token string
	client          *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	t.Helper()
	c := &controlPlane{dir: t.TempDir(), token: rand.Text()}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, c.dir+"/accounts.key", pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der}), 0o600)
	writeFile(t, c.dir+"/tokens.csv", []byte(c.token+",test,test,system:masters\n"), 0o600)

	ports := freePorts(t, 3)
	etcd := "http://127.0.0.1:" + ports[0]
	c.url = "https://127.0.0.1:" + ports[2]
	peer := "http://127.0.0.1:" + ports[1]
	c.start(t, "etcd", "--data-dir=etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd, "--listen-peer-urls="+peer,
		"--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer, "--heartbeat-interval=10", "--election-timeout=100")
	c.start(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--secure-port="+ports[2], "--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens.csv",
		"--anonymous-auth=false", "--service-cluster-ip-range=10.0.0.0/24", "--service-account-issuer="+c.url,
		"--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key")

	until(t, "the API server is ready", func() bool {
		certificate, _ := os.ReadFile(c.dir + "/apiserver.crt") // the server creates it
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(certificate)
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
		c.client = &http.Client{Transport: transport, Timeout: time.Minute}
		return c.request("GET /readyz", "", nil) == nil
	})
	writeFile(t, c.dir+"/kubeconfig", fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: %q, certificate-authority: apiserver.crt}}],
  users: [{name: test, user: {token: %q}}],
  contexts: [{name: test, context: {cluster: test, user: test}}]}`, c.url, c.token), 0o600)
	c.start(t, "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false",
		"--controllers=statefulset,job,garbagecollector,serviceaccount", "--kube-api-qps=200", "--kube-api-burst=200",
		"--flex-volume-plugin-dir=plugins")
	return c
}

// freePorts returns distinct ports of the loopback address.
func freePorts(t *testing.T, n int) (ports []string) {
	t.Helper()
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ports = append(ports, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

// command inherits no variable, so that the program cannot find the user's own cluster.
func (c *controlPlane) command(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.dir, "KUBECONFIG=" + c.dir + "/kubeconfig"}
	cmd.SysProcAttr = exitsWithParent()
	return cmd
}

// start runs a server until the test ends.
func (c *controlPlane) start(t *testing.T, name string, args ...string) {
	t.Helper()
	var log bytes.Buffer
	cmd := c.command(t, tool(t, name), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = c.dir, &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		err := cmd.Wait() // the test's context has killed it
		if t.Failed() {
			t.Logf("%s: %v; its log ends with:\n%s", name, err, log.Bytes()[max(0, log.Len()-2000):])
		}
	})
}

// request sends "METHOD PATH", and decodes the response unless into is nil.
func (c *controlPlane) request(line, body string, into any) error {
	method, path, _ := strings.Cut(line, " ")
	r, err := http.NewRequest(method, c.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+c.token)
	r.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := c.client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= 300:
		return fmt.Errorf("%s: %s: %s", line, response.Status, text)
	case into == nil:
		return nil
	}
	return json.Unmarshal(text, into)
}

func (c *controlPlane) must(t *testing.T, line, body string) {
	t.Helper()
	if err := c.request(line, body, nil); err != nil {
		t.Fatal(err)
	}
}

// await returns the object at path once it exists and, if ok is given, meets that condition.
func await[T any](t *testing.T, c *controlPlane, path string, ok ...func(*T) bool) *T {
	t.Helper()
	var object *T
	until(t, path+" is as expected", func() bool {
		object = new(T)
		return c.request("GET "+path, "", object) == nil && (len(ok) == 0 || ok[0](object))
	})
	return object
}

func until(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// releasedChart returns an archive of the chart at a commit.
func releasedChart(t *testing.T, commit string) string {
	t.Helper()
	archive := filepath.Join(t.TempDir(), "chart.tgz")
	if _, err := output(exec.CommandContext(t.Context(), "git", "-C", "../..", "archive", "--format=tgz", "--prefix=chronik/",
		"--output="+archive, commit+":deploy/helm/chronik")); err != nil {
		t.Fatalf("this test needs the full Git history: %v", err)
	}
	return archive
}
