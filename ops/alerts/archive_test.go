package alerts

import (
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestRemovedArchiveIsMailed(t *testing.T) {
	w := newWorld(t)
	w.edit = func(st *cretov1.StatusResponse) {
		if st.NodeId == "a" {
			st.Archive = &cretov1.ArchiveStatus{HasOnlyCopy: true, ReadError: "no setting"}
		}
	}
	w.want("Alert: archive a")
	w.wantText("to its former URL")
}
