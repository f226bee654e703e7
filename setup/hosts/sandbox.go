package hosts

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/spec"
)

// SandboxFilesDir has the files that sandbox.yaml names.
const SandboxFilesDir = "sandbox.d"

// SandboxSettings returns the files of a sandbox host, other than its identity.
func SandboxSettings(f *spec.File, tenant nhi.ID) (Settings, error) {
	files := Settings{"sandbox.env": fmt.Appendf(nil, "CRETO_TENANT=%s\n", tenant)}
	var errs []error
	config, configErr := f.SandboxConfig(func(name, source string) string {
		name = SandboxFilesDir + "/" + name
		data, err := boundedfile.Read(source, spec.MaxKeySize)
		files[name], errs = data, append(errs, err)
		return name
	})
	servers := map[string]string{} // a sandbox node only sorts by the keys
	for _, address := range f.GRPCAddrs() {
		servers[address] = address
	}
	book, err := json.Marshal(servers)
	files["sandbox.yaml"], files[datadir.BookFile] = config, book
	return files, errors.Join(append(errs, configErr, err)...)
}

// UpdateSandboxHost replaces the settings of a sandbox host, and restarts its node. The host keeps its
// identity. It needs Config.SSH.
func (s *Set) UpdateSandboxHost(ctx context.Context, host string, files Settings) error {
	d, ok := s.Driver.(*sshDriver)
	if !ok {
		return errors.New("this needs --ssh")
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for name, data := range files {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(data))}); err != nil {
			return err
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
	}
	if err := w.Close(); err != nil {
		return err
	}
	const dir, unit = hostDir + "-sandbox", "creto-sandbox-node"
	_, err := d.sshTo(ctx, host, d.asRoot(
		`test -e `+dir+`/sandbox.yaml || fail "it has no sandbox node; run setup with the recovery file and --replace HOST"`,
		"systemctl stop "+unit, "cd "+dir, "umask 077", "rm -rf "+SandboxFilesDir, "tar -xmo", "systemctl start "+unit,
		"sleep 3", // a node that refuses its settings has exited by then
		`systemctl is-active --quiet `+unit+` || fail "its node did not start; see journalctl -u `+unit+`"`), &archive)
	return err
}
