package nodeupdate

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

func TestReplacedProgramOfTheSameVersionIsRestarted(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	new(fakeNode).start(t, settingsWith("old"))
	shell, err := os.ReadFile("/bin/sh")
	must(err)
	path := filepath.Join(t.TempDir(), "creto")
	must(os.WriteFile(path, shell, 0o700))
	node := exec.Command(path)
	input, err := node.StdinPipe()
	must(err)
	must(node.Start())
	defer node.Wait()
	defer input.Close()
	executable = func() (string, error) { return path, nil }
	defer func() { executable = os.Executable }()
	script := fmt.Appendf(nil, "#!/bin/sh\ncase $1 in show) echo %d ;; reload | restart) echo $1 >>commands ;; esac\n", node.Process.Pid)
	must(os.WriteFile("systemctl", script, 0o700))

	update := func(want string) {
		t.Helper()
		asOwner := func(_ string, do func() error) error { return do() }
		must(Run(t.Context(), Config{Dir: ".", Files: settingsWith("new"), Wait: time.Minute, Log: t.Logf, AsOwner: asOwner}))
		if got := commands(); got != want {
			t.Errorf("got the commands %q, want %q", got, want)
		}
	}
	update("reload")
	must(os.Remove(path))
	update("reload restart")
}
