package chaos

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/chroniklog/chronik/test/wait"
)

// TestCommandsOutliveNodes pipes numbers through "chronik produce" and reads
// them with "chronik consume --follow" while nodes are killed and restarted:
// each number comes once and in order. Both commands know the first node only,
// which is the first to go. CHRONIK_COMMANDS=10 is ten ends of a node in five
// million lines.
func TestCommandsOutliveNodes(t *testing.T) {
	t.Parallel()
	bin, ends, lines := built(t), 2, 200_000
	if s := os.Getenv("CHRONIK_COMMANDS"); s != "" {
		var err error
		if ends, err = strconv.Atoi(s); err != nil {
			t.Fatalf("CHRONIK_COMMANDS: %v", err)
		}
		lines = 5_000_000
	}
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", nodes), func(t *testing.T) {
			c, err := NewDirectCluster(bin, t.TempDir(), nodes)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if err := c.Start(t.Context()); err != nil {
				t.Fatal(err)
			}
			createTopic(t, c.Members[0].URL, fmt.Sprintf(`{"name":"t","replication_factor":%d}`, nodes))
			throughEnds(t, c, bin, ends, lines)
		})
	}
}

// A node that hangs, its connections open, is left for another one.
func TestProduceLeavesAHungNode(t *testing.T) {
	t.Parallel() // it mostly waits
	bin, lines := built(t), 500_000
	c, err := NewDirectCluster(bin, t.TempDir(), 3)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	createTopic(t, c.Members[0].URL, `{"name":"t","replication_factor":3}`)
	// The node stays paused until the command exits. One that keeps waiting for it is killed.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	produce := exec.CommandContext(ctx, bin, "produce", "t", "--server", c.Members[0].URL)
	var said bytes.Buffer
	produce.Stderr = &said
	in, err := produce.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := produce.Start(); err != nil {
		t.Fatal(err)
	}
	w := bufio.NewWriter(in)
	for i := 1; i <= lines; i++ {
		fmt.Fprintln(w, i) // an error stays until Flush
		if i == lines/2 {
			// The command reads ahead, and knows no other node until this one has responded.
			wait.Until(t, "the first records are stored", func() bool {
				list, err := c.Partitions(t.Context(), c.Members[0], "t")
				return err == nil && list[0].HighWatermark > 0
			})
			if err := c.Pause(c.Members[0]); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := errors.Join(w.Flush(), in.Close(), produce.Wait()); err != nil {
		t.Errorf("%v\n%s", err, &said)
	}
	t.Logf("produce said:\n%s", &said)
	if err := c.Resume(c.Members[0]); err != nil {
		t.Fatal(err)
	}
	consume := exec.CommandContext(t.Context(), bin, "consume", "t", "--server", c.Members[1].URL)
	out, err := consume.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := consume.Start(); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(inOrder(out, lines, make(chan struct{}, 1)), consume.Wait()); err != nil {
		t.Error(err)
	}
}

func throughEnds(t *testing.T, c *Cluster, bin string, ends, lines int) {
	ctx, cancel := context.WithTimeout(t.Context(), 9*time.Minute)
	defer cancel()
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, bin, append(args, "--server", c.Members[0].URL)...)
		cmd.Stderr = new(bytes.Buffer)
		return cmd
	}
	produce := command("produce", "t")
	in, err := produce.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := produce.Start(); err != nil {
		t.Fatal(err)
	}
	reader := []string{"consume", "t", "--follow", "--limit", strconv.Itoa(lines)}
	readers := []*exec.Cmd{command(reader...), command(append(reader, "--group", "g")...)}
	began, read := make(chan struct{}, len(readers)), make(chan error, len(readers))
	for _, r := range readers {
		out, err := r.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Start(); err != nil {
			t.Fatal(err)
		}
		go func() { read <- inOrder(out, lines, began) }()
	}

	// A node ends while lines are on their way; they keep coming meanwhile.
	ended := make(chan error, 1)
	ended <- nil
	w := bufio.NewWriter(in)
	for i := 1; i <= lines; i++ {
		fmt.Fprintln(w, i) // an error stays until Flush
		if i == 1 {
			// Who has never had an answer takes a dead node for a mistyped address.
			w.Flush()
			for range readers {
				<-began
			}
		}
		if part := lines / (ends + 1); i%part == 0 && i/part <= ends {
			if err := <-ended; err != nil {
				t.Fatalf("%v\n%s", err, c.Logs())
			}
			go func() { ended <- endAndStart(ctx, c, i/part-1) }()
		}
	}
	if err := w.Flush(); err != nil {
		t.Errorf("write to produce: %v", err)
	}
	if err := in.Close(); err != nil {
		t.Error(err)
	}
	if err := produce.Wait(); err != nil {
		t.Errorf("produce: %v", err)
	}
	if err := <-ended; err != nil {
		t.Errorf("%v\n%s", err, c.Logs())
	}
	for range readers {
		if err := <-read; err != nil {
			t.Errorf("consume: %v", err)
			cancel() // another may wait for lines that will never come
		}
	}
	for _, r := range readers {
		if err := r.Wait(); err != nil {
			t.Errorf("consume: %v", err)
		}
	}
	for _, cmd := range append(readers, produce) {
		t.Logf("%s said:\n%s", cmd.Args[1:], cmd.Stderr)
	}
}

// endAndStart ends a node, by turns without warning and in good order, and
// returns when it is back and in sync.
func endAndStart(ctx context.Context, c *Cluster, turn int) error {
	m := c.Members[turn%len(c.Members)]
	if turn%2 == 0 {
		c.Kill(m)
	} else if err := c.StopNode(ctx, m); err != nil {
		return err
	}
	if err := c.StartNode(ctx, m); err != nil {
		return err
	}
	return c.Healthy(ctx, "t")
}

// inOrder reads the numbers from 1 to last, each on its line, and tells when the
// first line has come, or won't.
func inOrder(r io.Reader, last int, began chan<- struct{}) error {
	lines := bufio.NewScanner(r)
	for i := 1; i <= last; i++ {
		more := lines.Scan()
		if i == 1 {
			began <- struct{}{}
		}
		if !more {
			return fmt.Errorf("line %d did not come: %v", i, lines.Err())
		}
		if lines.Text() != strconv.Itoa(i) {
			return fmt.Errorf("line %d is %q", i, lines.Text())
		}
	}
	return nil
}
