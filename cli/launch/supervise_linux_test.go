package launch

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/creack/pty"

	"github.com/creto-systems/creto/test/lane"
)

// TestMain lets the test binary supervise a shell script.
func TestMain(m *testing.M) {
	script := os.Getenv("SUPERVISE")
	if script == "" {
		os.Exit(m.Run())
	}
	c := &Command{Args: []string{"sh", "-c", script}, Env: map[string]string{"PATH": os.Getenv("PATH")}}
	code, err := c.Supervise(func() { fmt.Println("cleaned up") })
	if err != nil {
		fmt.Println(err)
	}
	os.Exit(code)
}

func supervisor(t *testing.T, script string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), "SUPERVISE="+script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd
}

func TestSuperviseEndsLikeTheProgram(t *testing.T) {
	lane.Integration(t)
	const idle = "; while :; do sleep 0.02; done"
	for script, want := range map[string]string{
		"exit 42":                                     "exit status 42",
		"trap 'exit 7' TERM; kill $PPID" + idle:       "exit status 7",
		"trap 'exit 8' USR1; kill -USR1 $PPID" + idle: "exit status 8",
		"kill $PPID" + idle:                           "signal: terminated",
		"kill -KILL $$":                               "signal: killed",
		"kill -USR2 $$":                               "exit status 140",
	} {
		if out, err := supervisor(t, script).Output(); fmt.Sprint(err) != want || string(out) != "cleaned up\n" {
			t.Errorf("%s: got %v and %q, want %s after cleaning up", script, err, out, want)
		}
	}
	// Output returns only after the program has closed its end of the pipe.
	if _, err := supervisor(t, "kill -KILL $PPID"+idle).Output(); fmt.Sprint(err) != "signal: killed" {
		t.Errorf("got %v, want both processes killed", err)
	}
}

func TestSuperviseOnTerminal(t *testing.T) {
	lane.Integration(t)
	cmd := supervisor(t, `test -t 0 && echo ready; read line; kill -STOP $$; echo "read $line"`)
	terminal, err := pty.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	lines := bufio.NewReader(terminal)
	if line, _ := lines.ReadString('\n'); line != "ready\r\n" {
		t.Fatalf("got %q, want ready", line)
	}
	fmt.Fprintln(terminal, "input")
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(cmd.Process.Pid, &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("got status %#x, %v, want the supervisor stopped with its program", status, err)
	}
	_ = cmd.Process.Signal(syscall.SIGCONT)
	out, _ := io.ReadAll(lines) // ends with EIO
	if err := cmd.Wait(); err != nil || !strings.Contains(string(out), "read input") {
		t.Errorf("got %v and %q, want the program to continue", err, out)
	}
}

func TestSuperviseLeavesCtrlCToTheTerminal(t *testing.T) {
	lane.Integration(t)
	// A caught signal is not ignored in children, even if this test was started in the background.
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGINT)
	defer signal.Stop(caught)
	// In its own session, the program misses the terminal's signals and sees only relayed ones. The
	// supervisor relays signals in order.
	lane.Program(t, "setsid")
	cmd := supervisor(t, `exec setsid sh -c 'trap "exit 2" INT; trap "exit 0" USR1; echo ready; while :; do sleep 0.02; done'`)
	terminal, err := pty.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	echo := bufio.NewReader(terminal)
	_, _ = echo.ReadString('\n')
	fmt.Fprint(terminal, "\x03")
	_, _ = echo.ReadString('C')
	_ = cmd.Process.Signal(syscall.SIGUSR1)
	if err := cmd.Wait(); err != nil {
		t.Errorf("got %v, want the supervisor to survive Ctrl-C and not to repeat it", err)
	}
}
