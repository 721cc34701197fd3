package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// securityGuide is the text of the security pages whose commands are run. Their headings are unique.
func securityGuide(t *testing.T) (text string) {
	t.Helper()
	for _, name := range []string{"SECURITY", "CLUSTER", "TLS", "ACCESS-CONTROL", "CREDENTIAL-RECOVERY", "../guides/SIGNED-URLS"} {
		raw, err := os.ReadFile("../../docs/operations/" + name + ".md")
		if err != nil {
			t.Fatal(err)
		}
		text += "\n#" + string(raw) // the title ends the previous page's last section
	}
	return text
}

// securityPage returns the code blocks of the security pages, by heading and language.
// A section does not include its subsections.
func securityPage(t *testing.T) blocksOf {
	t.Helper()
	guide := securityGuide(t)
	block := regexp.MustCompile("(?ms)^( *)```(\\w+)\n(.*?)^ *```$")
	return func(section, language string) (blocks []string) {
		_, text, found := strings.Cut(guide, "## "+section+"\n")
		text, _, _ = strings.Cut(text, "\n##")
		for _, b := range block.FindAllStringSubmatch(text, -1) {
			if b[2] == language {
				blocks = append(blocks, strings.ReplaceAll("\n"+b[3], "\n"+b[1], "\n"))
			}
		}
		if !found || len(blocks) == 0 {
			t.Fatalf("there is no section %q with %s in it", section, language)
		}
		return blocks
	}
}

// What is pasted behind a command that asks for a password would be taken for it.
func TestQuestionsEndWhatIsPasted(t *testing.T) {
	t.Parallel()
	guide := securityGuide(t)
	asks := regexp.MustCompile("(?m)^ *(chronik login|chronik security enforce|curl .*-u ).*\n *([^` ].*)")
	if !strings.Contains(guide, "\nchronik login ") {
		t.Error("the page has no login any more")
	}
	for _, m := range asks.FindAllStringSubmatch(guide, -1) {
		t.Errorf("%q follows %q", m[2], m[1])
	}
}

// The commands of the security pages work as pasted.
func TestSecurityPage(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_DOCS") == "" {
		t.Skip("starts many processes: make test-docs")
	}
	for _, tool := range []string{"bash", "curl", "openssl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("the commands need %s: %v", tool, err)
		}
	}
	needSameTime(t)
	bin := t.TempDir()
	installCommand(t, bin)
	page := securityPage(t)
	t.Run("one node", func(t *testing.T) {
		t.Parallel()
		oneNode(t, newMachines(t, bin), page)
	})
	t.Run("mutual TLS", func(t *testing.T) {
		t.Parallel()
		mutualTLS(t, newMachines(t, bin), page)
	})
	t.Run("three nodes", func(t *testing.T) {
		t.Parallel()
		threeNodes(t, newMachines(t, bin), page)
	})
	t.Run("a running cluster", func(t *testing.T) {
		t.Parallel()
		runningCluster(t, newMachines(t, bin), page)
	})
}

type blocksOf = func(section, language string) []string

func oneNode(t *testing.T, m *machines, page blocksOf) {
	blocks := page("Enable authentication on one node", "sh")
	m.serve(1, blocks[0])
	m.awaitReady(1)
	if got := m.status(1, "/v1/topics"); got != http.StatusUnauthorized {
		t.Errorf("without a login: %d", got)
	}
	got := m.paste(1, strings.Join(blocks[1:], ""))
	if !strings.Contains(got, `{"topics":[`) {
		t.Errorf("alice gets %s", got)
	}
	if got := m.paste(1, "chronik topic list"); !strings.Contains(got, "orders") {
		t.Errorf("her topic: %s", got)
	}
	signed := strings.Fields(m.paste(1, page("Sessions", "sh")[0]+page("On a secured node", "bash")[0]))
	follow := "curl --cacert ca.crt '" + signed[len(signed)-1] + "&from=earliest&value=json&limit=1'"
	if got := m.paste(1, follow); !strings.Contains(got, `"json":{"status":"shipped"}`) {
		t.Errorf("the signed URL returns %s", got)
	}
}

// copySecret gives the other machines a file of the first.
func copySecret(t *testing.T, m *machines, name string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(m.dir(1), name))
	if err != nil {
		t.Fatal(err)
	}
	for id := 2; id <= 3; id++ {
		if err := os.WriteFile(filepath.Join(m.dir(id), name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// founderCommand starts a node of a new cluster, with its data in the machine's own directory.
func founderCommand(page blocksOf) string {
	return strings.Replace(page("Start a cluster", "sh")[1], "/var/lib/chronik", "data", 1)
}

// threeNodes starts a cluster, and then continues with step 2 of the procedure for one node.
func threeNodes(t *testing.T, m *machines, page blocksOf) {
	m.paste(1, page("Start a cluster", "sh")[0])
	copySecret(t, m, "chronik.secret")
	for id := 1; id <= 3; id++ {
		m.serve(id, founderCommand(page))
	}
	for id := 1; id <= 3; id++ {
		m.awaitReady(id)
		if got := m.status(id, "/v1/topics"); got != http.StatusUnauthorized {
			t.Errorf("node %d without a login: %d", id, got)
		}
	}
	m.paste(1, strings.Join(page("Enable authentication on one node", "sh")[1:], ""))
	if got := m.paste(1, "chronik cluster status"); strings.Count(got, "alive") != 3 {
		t.Errorf("the status: %s", got)
	}
	for _, section := range []string{"Create users", "Grant permissions with ACLs", "Passwords"} {
		m.paste(1, strings.Join(page(section, "sh"), ""))
	}
	m.paste(1, "seq 3 | chronik produce orders --user shop --password-file shop.password")
	if got := m.paste(1, strings.Join(page("API tokens", "sh"), "")); !strings.Contains(got, "nightly report") {
		t.Errorf("the tokens: %s", got)
	}
	if got := m.paste(1, page("curl", "sh")[0]); strings.Count(got, `"offset"`) != 3 {
		t.Errorf("billing reads %s", got)
	}
	m.paste(1, "chronik cluster status --token-file monitoring.token")
	for _, file := range []string{"chronik.secret", "shop.password", "report.token", "billing.curl"} {
		if info, err := os.Stat(filepath.Join(m.dir(1), file)); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("others can read %s: %v, %v", file, info, err)
		}
	}
	t.Run("kcat", func(t *testing.T) { kcatReads(t, m, page("librdkafka and kcat", "ini")[0]) })
	leakedCredentials(t, m, page)
	leakedSecret(t, m, page)
}

// kcatReads reads the topic with the settings of librdkafka, as a member of a group.
func kcatReads(t *testing.T, m *machines, settings string) {
	t.Helper()
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip("kcat is not installed")
	}
	password, err := os.ReadFile(filepath.Join(m.dir(1), "billing.password"))
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Replace(m.here(1, settings), "PASSWORD", strings.TrimSpace(string(password)), 1)
	if err := os.WriteFile(filepath.Join(m.dir(1), "kcat.conf"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := m.paste(1, "kcat -F kcat.conf -X auto.offset.reset=earliest -c 3 -G billing orders"); got != "1\n2\n3\n" {
		t.Errorf("kcat reads %q", got)
	}
}

// leakedSecret follows the procedure for a leaked secret file, and then starts a node with that file.
func leakedSecret(t *testing.T, m *machines, page blocksOf) {
	blocks := page("Revoke a leaked secret file", "sh")
	m.paste(1, blocks[0]+"chronik user create intruder --role admin --secret-file leaked.secret")
	if got := m.paste(1, blocks[3]+blocks[4]); strings.Contains(got, "the leaked file") {
		t.Errorf("the checks pass before the rotation: %s", got)
	}
	anotherSecret(t, m, page("Replace the secret file", "sh"))
	if got := m.paste(1, blocks[1]); !strings.Contains(got, "intruder") {
		t.Errorf("the review does not show the user that was added: %s", got)
	}
	m.paste(1, blocks[2]+"curl --cacert ca.crt -u alice https://node1:8080/v1/topics")
	if got := m.paste(1, blocks[3]+blocks[4]); strings.Count(got, "the leaked file") != 5 {
		t.Errorf("three nodes, clients and peers must reject the file: %s", got)
	}

	copySecret(t, m, "leaked.secret")
	m.stop(3)
	m.serve(3, "chronik serve --secret-file leaked.secret --data-dir impostor --http node3:8080 --kafka node3:9092 --peer node3:7070")
	m.awaitReady(3)
	m.paste(1, `curl --cacert leaked.secret https://node3:8080/livez
status=0; curl --cacert ca.crt https://node3:8080/livez || status=$?
[ $status = 60 ] # the certificate is not trusted`)
}

func anotherSecret(t *testing.T, m *machines, blocks []string) {
	if len(blocks) != 5 {
		t.Fatalf("%d steps", len(blocks)-1)
	}
	m.paste(1, blocks[0])
	for i, step := range blocks[1:4] {
		copySecret(t, m, fmt.Sprint("chronik.secret.", i+1))
		for id := 1; id <= 3; id++ {
			m.paste(id, step)
			m.reload(id, i+1)
		}
	}
	m.paste(1, blocks[4])
}

// reload makes a node reread its certificates, and waits until it has loaded that many changes since its start.
func (m *machines) reload(id, changes int) {
	m.t.Helper()
	n := m.nodes[id]
	if err := n.cmd.Process.Signal(syscall.SIGHUP); err != nil { // or wait for ten seconds
		m.t.Fatal(err)
	}
	const line = "changed certificates are in force"
	wait.UntilState(m.t, fmt.Sprintf("node %d loads change %d", id, changes), func() (bool, any) {
		return strings.Count(n.log.String(), line) >= changes, n.log.String()
	})
}

// steady writes records through whichever node answers. It expects 201,
// 200 for a retry, or an error that asks for a retry.
type steady struct {
	m     *machines
	login atomic.Pointer[string]
	done  atomic.Int64
	stop  chan struct{}
	wg    sync.WaitGroup
}

func (w *steady) run() {
	w.wg.Go(func() {
		client := &http.Client{Timeout: 40 * time.Second}
		defer client.CloseIdleConnections()
		for i := 0; ; i++ {
			select {
			case <-w.stop:
				return
			case <-time.After(5 * time.Millisecond): // it needs no speed
			}
			if err := w.write(client, i); err != nil {
				w.m.t.Errorf("record %d: %v", i, err)
				return
			}
			w.done.Add(1)
		}
	})
}

func (w *steady) write(client *http.Client, i int) (last error) {
	for try, begun := 0, time.Now(); time.Since(begun) < time.Minute; try++ {
		url := "http://" + w.m.http(1+(i+try)%3) + "/v1/topics/load/records"
		r, err := http.NewRequest(http.MethodPost, url, strings.NewReader(fmt.Sprint(i)))
		if err != nil {
			return err
		}
		r.Header.Set("Idempotency-Key", fmt.Sprint("record-", i))
		if login := w.login.Load(); login != nil {
			r.SetBasicAuth("alice", *login)
		}
		resp, err := client.Do(r)
		if err != nil { // the node is being restarted
			last = err
			time.Sleep(10 * time.Millisecond)
			continue
		}
		text, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		switch last = fmt.Errorf("%s: %s", resp.Status, text); resp.StatusCode {
		case http.StatusCreated:
			return nil
		case http.StatusOK: // A duplicate is correct only if an earlier attempt may have stored the record.
			if try > 0 {
				return nil
			}
			return last
		case http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			time.Sleep(10 * time.Millisecond)
		default:
			return last
		}
	}
	return last
}

// settle returns when records are being written.
func (w *steady) settle() {
	w.m.t.Helper()
	from := w.done.Load()
	for deadline := time.Now().Add(90 * time.Second); w.done.Load() < from+5; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) || w.m.t.Failed() {
			w.m.t.Fatal("nothing is written any more")
		}
	}
}

// wrongFiles has node 3 started with files that it can't take, while the others go on. It
// says what is wrong with each.
func wrongFiles(m *machines, serve string) {
	m.t.Helper()
	m.paste(3, `mkdir other; chronik secret new other/chronik.secret
cp chronik.secret readable; chmod 644 readable`)
	m.stop(3)
	for file, want := range map[string]string{
		"chronik.sceret": "chronik.sceret does not exist",
		"readable":       "chmod 600 readable",
		"other/ca.crt":   "ca.crt is for clients",
	} {
		m.serve(3, serve+file)
		n := m.nodes[3]
		delete(m.nodes, 3)
		late := time.AfterFunc(time.Minute, func() { _ = n.cmd.Process.Kill() })
		if err := <-n.ended; err == nil || !strings.Contains(n.log.String(), want) {
			m.t.Errorf("with %s it ends with %v, and says %s", file, err, n.log.String())
		}
		late.Stop()
	}
}

func runningCluster(t *testing.T, m *machines, page blocksOf) {
	blocks := page("Enable authentication on a running cluster", "sh")
	open := strings.Replace(founderCommand(page), "--secret-file chronik.secret", "--insecure", 1)
	for id := 1; id <= 3; id++ {
		m.serve(id, open)
	}
	for id := 1; id <= 3; id++ {
		m.awaitReady(id)
	}
	w := &steady{m: m, stop: make(chan struct{})}
	w.run()
	end := sync.OnceFunc(func() { close(w.stop); w.wg.Wait() })
	defer end()
	w.settle()

	m.paste(1, blocks[0])
	copySecret(t, m, "chronik.secret")
	both := strings.TrimSpace(open) + " --secret-file "
	wrongFiles(m, both)
	w.settle()
	for id, file := range []string{1: "chronik.secret", 2: "chronik.secret", 3: "other/chronik.secret"} {
		if id > 0 {
			m.stop(id)
			m.serve(id, both+file)
			m.awaitReady(id)
			w.settle()
		}
	}
	m.paste(1, "if "+strings.TrimSpace(blocks[1])+" 2>refused; then exit 1; fi; grep 'cannot connect to node 3 over TLS' refused")
	m.stop(3)
	m.serve(3, both+"chronik.secret")
	m.awaitReady(3)
	w.settle()
	password := strings.TrimSpace(m.paste(1, blocks[1]))
	w.settle()
	if got := m.paste(1, blocks[2]); !strings.Contains(got, "would be denied") || !strings.Contains(got, "ANONYMOUS") {
		t.Errorf("the status does not tell who comes without a login: %s", got)
	}
	w.login.Store(&password)
	w.settle()
	for i, want := range []int{http.StatusUnauthorized, http.StatusOK} {
		m.paste(1, blocks[3+i])
		for id := 1; id <= 3; id++ {
			wait.Until(t, fmt.Sprintf("status %d from node %d after %s", want, id, blocks[3+i]),
				func() bool { return m.status(id, "/v1/topics") == want })
		}
		w.settle()
	}
	end()
	records := m.paste(1, "chronik consume load --from earliest")
	if got := int64(bytes.Count([]byte(records), []byte("\n"))); got != w.done.Load() {
		t.Errorf("%d records were acknowledged, %d are there", w.done.Load(), got)
	}
}
