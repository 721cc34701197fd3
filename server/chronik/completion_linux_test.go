package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/chroniklog/chronik/test/wait"
)

// recordingChronik stands in for the program. It knows one name of each kind, and logs other command lines.
const recordingChronik = `#!/bin/sh
if [ "$1" != __names ]; then
	echo "$(printf '<%s>' "$@")" >>"$HOME/lines"
	exit
fi
server=
while shift; [ "$1" != -- ]; do server=$server${1#--server}; done
case "my-$2" in "$3"*) echo "my-$2${server:+-at-${server#=}} \$(echo run)" ;; esac
`

// The test presses Tab in each shell, and then Enter, so that the program reports the completed line.
func TestTabCompletesInEveryShell(t *testing.T) {
	for name, sh := range map[string]struct{ command, kind, file, load string }{
		"bash":         {"bash --norc -i", "bash", "script", "PS1='prompt''> '; source <(cat script)"},
		"zsh":          {"zsh -f -i", "zsh", "script", "PS1='prompt''> '; source <(cat script)"},
		"zsh in fpath": {"zsh -f -i", "zsh", "_chronik", "PS1='prompt''> '; fpath+=($PWD); autoload compinit; compinit -u -D"},
		"fish":         {"fish --no-config -i", "fish", "script", "function fish_prompt; echo 'prompt''> '; end; source script"},
	} {
		t.Run(name, func(t *testing.T) {
			args, home := strings.Fields(sh.command), t.TempDir()
			if _, err := exec.LookPath(args[0]); err != nil {
				t.Skip("no " + args[0])
			}
			for file, text := range map[string]string{"chronik": recordingChronik, sh.file: must(t, "", "completion", sh.kind), "manifest.yaml": ""} {
				if err := os.WriteFile(filepath.Join(home, file), []byte(text), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			master, slave := terminal(t)
			shell := exec.CommandContext(t.Context(), args[0], args[1:]...)
			shell.Dir, shell.Env = home, []string{"HOME=" + home, "PATH=" + home + ":" + os.Getenv("PATH"), "TERM=vt100"}
			shell.Stdin, shell.Stdout, shell.Stderr = slave, slave, slave
			shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
			if err := shell.Start(); err != nil {
				t.Fatal(err)
			}
			var screen atomic.Value
			screen.Store("")
			closed := make(chan struct{})
			go func() {
				defer close(closed)
				buf := make([]byte, 4096)
				for n, err := master.Read(buf); err == nil; n, err = master.Read(buf) {
					screen.Store(fmt.Sprint(screen.Load(), string(buf[:n])))
				}
			}()
			t.Cleanup(func() {
				_ = shell.Wait() // the test's context has killed it
				_ = slave.Close()
				if <-closed; t.Failed() {
					t.Logf("the screen:\n%s", screen.Load())
				}
			})
			_, _ = io.WriteString(master, sh.load+"\n") // a failure shows in the wait
			wait.Until(t, "the script is loaded", func() bool { return strings.Contains(fmt.Sprint(screen.Load()), "prompt> ") })

			for i, tc := range [][2]string{
				{"sched", "<schedule>"},
				{"topic cre", "<topic><create>"},
				{"topic create t --parti", "<topic><create><t><--partitions>"},
				{"topic ls --out", "<topic><ls><--output>"},
				{"topic create alte", "<topic><create><alte>"},
				{"--server n1 topic del", "<--server><n1><topic><delete>"},
				{"produce t --acks le", "<produce><t><--acks><leader>"},
				{"produce t --acks=le", "<produce><t><--acks=leader>"},
				{"topic describe my", "<topic><describe><my-topic $(echo run)>"},
				{"topic describe --server http://n1:81 my", "<topic><describe><--server><http://n1:81><my-topic-at-http://n1:81 $(echo run)>"},
				{"queue describe --server=n1 my", "<queue><describe><--server=n1><my-queue-at-n1 $(echo run)>"},
				{"consume t --group my-g", "<consume><t><--group><my-group $(echo run)>"},
				{"apply -f mani", "<apply><-f><manifest.yaml>"},
				{"schema register s mani", "<schema><register><s><manifest.yaml>"},
			} {
				_, _ = io.WriteString(master, "chronik "+tc[0]+"\t\n")
				var lines []string
				wait.Until(t, "the shell runs "+tc[0], func() bool {
					text, _ := os.ReadFile(filepath.Join(home, "lines")) // it does not exist before the first line
					lines = strings.Split(string(text), "\n")
					return len(lines) > i+1
				})
				if lines[i] != tc[1] {
					t.Errorf("chronik %s completes to %s, want %s", tc[0], lines[i], tc[1])
				}
			}
		})
	}
}
