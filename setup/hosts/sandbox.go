package hosts

import (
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
