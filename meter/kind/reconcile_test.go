package kind

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func FuzzReconcileBody(f *testing.F) {
	for _, files := range []uint64{0, 1, 2, MaxReconciledDigests + 1} {
		f.Add(canon.MustMarshal(ReconcileBody{To: 1, Files: files, Digests: []nhi.Digest{{1}}, TimeZone: "UTC", Deployments: []string{"main"}}))
	}
	f.Fuzz(func(t *testing.T, b []byte) { again(t, b, DecodeReconcileBody) })
}
