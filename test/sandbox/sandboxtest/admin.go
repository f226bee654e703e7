package sandboxtest

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/keyfile"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/internal/expect"
)

// SetTemplate sets a template as the tenant's authority. The defaults are the name Template, the
// host's image, gVisor and the default limits.
func (c *Cluster) SetTemplate(t testing.TB, b kind.TemplateBody) {
	t.Helper()
	b.Name, b.Class, b.Resources = cmp.Or(b.Name, Template), cmp.Or(b.Class, kind.UserspaceKernel), b.Resources.Or(kind.DefaultResources())
	var err error
	if b.Digest == (nhi.Digest{}) {
		b.Image, b.Digest, err = image.Resolve(t.Context(), cmp.Or(b.Image, image.Host))
		check(t, err)
	}
	body, err := b.Encode()
	check(t, err)
	file, _, err := keyfile.Read(c.Ready.AuthorityKey, nil)
	check(t, err)
	key, err := file.Private()
	check(t, err)
	authority, err := creto.Connect(t.Context(), creto.AgentConfig{Client: c.Dial(t, c.Ready.ReadToken), Signer: key, ID: file.ID, Tenant: file.Tenant})
	check(t, err)
	_, err = authority.Do(t.Context(), kind.SetTemplate, body)
	check(t, err)
}

// Permit publishes the default policy plus the given hard policies, in place of the tenant's.
func (c *Cluster) Permit(t testing.TB, cedar string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "hard.cedar")
	check(t, os.WriteFile(file, []byte(authz.DefaultHard+cedar), 0o600))
	c.Run(t, "policy", "publish", "--prune", "--hard", file, "--as", c.Ready.AuthorityKey)
}

// Info returns a sandbox, even if its agent was revoked.
func (c *Cluster) Info(t testing.TB, id uint64) *cretov1.Sandbox {
	t.Helper()
	r, err := cretov1.NewSandboxServiceClient(c.reader).GetSandbox(t.Context(), &cretov1.GetSandboxRequest{Tenant: c.Tenant(), Claim: id})
	check(t, err)
	return r.GetSandbox()
}

// Samples returns the committed samples of a sandbox. Kill it first to get all of them.
func (c *Cluster) Samples(t testing.TB, id uint64) (samples []*cretov1.SandboxSample) {
	t.Helper()
	for request := (&cretov1.ListSandboxSamplesRequest{Tenant: c.Tenant(), Claim: id}); ; {
		page, err := cretov1.NewSandboxSessionServiceClient(c.reader).ListSandboxSamples(t.Context(), request)
		check(t, err)
		samples = append(samples, page.GetSamples()...)
		if request.Cursor = page.GetNextCursor(); request.Cursor == "" {
			return samples
		}
	}
}

var check = expect.NoError
