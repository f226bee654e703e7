package alerts

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// world is a cluster of the nodes a, b and c, with two admins and a virtual clock.
type world struct {
	t        *testing.T
	dir      string
	now      time.Time
	members  []string
	watchers map[string]*Watcher // of the running nodes
	started  map[string]int64
	cutOff   string // a node that reaches no other
	edit     func(*cretov1.StatusResponse)
	refuse   func(node string, admin int) bool
	inboxes  [2][]string // subjects
	text     string      // of the last mail
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: t.TempDir(), now: time.Now(), members: []string{"a", "b", "c"}, watchers: map[string]*Watcher{}, started: map[string]int64{}}
	w.start(w.members...)
	w.pass(5 * time.Minute)
	return w
}

func (w *world) start(ids ...string) {
	for _, id := range ids {
		w.started[id]++
		w.watchers[id] = New(Config{
			Self: id, File: filepath.Join(w.dir, id), Admins: mailer{w, id}, Logger: slog.New(slog.DiscardHandler),
			Survey: func(context.Context) []doctor.Node { return w.survey(id) },
		})
	}
}

func (w *world) stop(ids ...string) {
	for _, id := range ids {
		delete(w.watchers, id)
	}
}

func (w *world) survey(self string) (nodes []doctor.Node) {
	up := slices.DeleteFunc(slices.Clone(w.members), func(id string) bool {
		return w.watchers[id] == nil || (id == w.cutOff) != (self == w.cutOff)
	})
	leader := ""
	if len(up) >= 2 {
		leader = up[len(up)-1]
	}
	var members []*cretov1.Member
	for _, id := range w.members {
		members = append(members, &cretov1.Member{NodeId: id, Voter: true, Known: leader != "", Healthy: slices.Contains(up, id)})
	}
	for _, id := range w.members {
		n := doctor.Node{ID: id, Addr: id, Err: errors.New("connection refused")}
		if slices.Contains(up, id) {
			n.Err, n.Status = nil, &cretov1.StatusResponse{
				NodeId: id, LeaderId: leader, Members: members, ActiveLevel: level.V6, SupportedLevel: level.V6, Alerts: w.watchers[id].Status(),
				Gateways: []*cretov1.GatewayStatus{{Name: "inference"}}, StartedNs: w.started[id],
			}
			if w.edit != nil {
				w.edit(n.Status)
			}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

type mailer struct {
	w    *world
	node string
}

func (mailer) Count(context.Context) (int, error) { return 2, nil }

func (m mailer) Send(_ context.Context, mail *notify.AdminMail) (err error) {
	for i := range m.w.inboxes {
		switch id := (nhi.ID{byte(i)}); {
		case slices.Contains(mail.Reached, id):
		case m.w.refuse != nil && m.w.refuse(m.node, i):
			err = errors.New("try again later")
		default:
			m.w.inboxes[i], m.w.text, mail.Reached = append(m.w.inboxes[i], mail.Subject), mail.Text, append(mail.Reached, id)
		}
	}
	return err
}

func (w *world) pass(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(maxInterval) {
		for _, id := range w.members {
			if watcher := w.watchers[id]; watcher != nil {
				watcher.round(w.t.Context(), func() time.Time { return w.now })
			}
		}
	}
}

// want lets ten minutes pass, and requires that each admin got exactly these subjects.
func (w *world) want(subjects ...string) {
	w.t.Helper()
	w.pass(10 * time.Minute)
	for i, got := range w.inboxes {
		if !slices.Equal(got, subjects) {
			w.t.Fatalf("admin %d: got %q, want %q", i, got, subjects)
		}
	}
	w.inboxes = [2][]string{}
}

func (w *world) wantText(parts ...string) {
	w.t.Helper()
	for _, part := range parts {
		if !strings.Contains(w.text, part) {
			w.t.Errorf("got\n%s\nwant %q", w.text, part)
		}
	}
}

func breakGateway(id string) func(*cretov1.StatusResponse) {
	return func(st *cretov1.StatusResponse) {
		if st.GetNodeId() == id {
			st.Gateways[0].Error = "no key"
		}
	}
}

func TestOneMessageForAFailureAndOneForItsEnd(t *testing.T) {
	w := newWorld(t)
	w.stop("a")
	w.pass(50 * time.Second)
	w.start("a")
	w.want()

	w.stop("a")
	w.want("Alert: node a")
	w.wantText("does not respond", "Fix: ", "docs/runbooks/node-down.md", "Sent by node b")
	w.start("b", "c") // both restart, and have only their files
	w.want()
	w.start("a")
	w.want("Resolved: node a")
	w.stop("a")
	w.want("Alert: node a")
	w.members = w.members[1:]
	w.want("Resolved: node a")
	w.wantText("was removed")
}

func TestSenderDies(t *testing.T) {
	w := newWorld(t)
	w.edit = breakGateway("c")
	w.want("Alert: gateway c")
	w.stop("a")
	w.want("Alert: node a")
	w.edit = nil
	w.want("Resolved: gateway c")
	w.start("a") // its file says that the gateway is failing
	w.want("Resolved: node a")
}

func TestFailureThatCannotBeObservedDoesNotEnd(t *testing.T) {
	w := newWorld(t)
	w.edit = breakGateway("c")
	w.want("Alert: gateway c")
	w.stop("c")
	w.want("Alert: node c")
	w.start("c")
	w.want("Resolved: node c")

	archive := &cretov1.ArchiveStatus{CheckedNs: 1, MissingObjects: 1}
	w.edit = func(st *cretov1.StatusResponse) { st.Archive = archive }
	w.want("Alert: archive", "Resolved: gateway c")
	archive = new(cretov1.ArchiveStatus) // a new leader has not checked yet
	w.want()
	archive.CheckedNs = 1
	w.want("Resolved: archive")
	archive.Error = "the bucket does not answer" // only a warning on the first day
	w.want("Alert: archive")
	archive.Error = ""
	w.want("Resolved: archive")
}

func TestFailuresThatBeginTogetherShareAMessage(t *testing.T) {
	w := newWorld(t)
	w.stop("a")
	w.pass(20 * time.Second)
	w.stop("b")
	w.want("Alert: node a, node b, quorum (as seen from c)")
	w.start("a", "b")
	w.want("Resolved: node a, node b, quorum")
}

func TestIsolatedNodeSaysWhoseViewItIs(t *testing.T) {
	w := newWorld(t)
	w.cutOff = "c"
	w.want("Alert: node c", "Alert: node a, node b, quorum (as seen from c)")
	w.wantText("view of node c", "1 of 3 nodes")
	w.cutOff = ""
	w.want("Resolved: node a, node b, node c, quorum")
}

func TestExpiringCertificates(t *testing.T) {
	w := newWorld(t)
	soon := w.now.Add(5 * 24 * time.Hour).UnixNano()
	w.edit = func(st *cretov1.StatusResponse) {
		if st.CaExpiresNs = soon; st.GetNodeId() == "b" {
			st.CertificateExpiresNs, st.ApiCertificateExpiresNs = soon, soon
		}
	}
	w.want("Alert: api_tls b, ca, certificate b")
	w.edit = nil
	w.want("Resolved: api_tls b, ca, certificate b")
}

func TestFailedSendIsRetried(t *testing.T) {
	w := newWorld(t)
	wantError := func(id string, want bool) {
		t.Helper()
		if got := w.watchers[id].Status().GetError(); (got != "") != want {
			t.Errorf("node %s: got the error %q, want one: %v", id, got, want)
		}
	}
	w.edit, w.refuse = breakGateway("c"), func(string, int) bool { return true }
	w.want()
	wantError("a", true)
	w.refuse = func(node string, _ int) bool { return node != "c" }
	w.want("Alert: gateway c")
	wantError("a", false)

	w.edit, w.refuse = nil, func(_ string, admin int) bool { return admin == 1 }
	w.pass(5 * time.Minute)
	wantError("a", true)
	w.refuse = nil
	w.want("Resolved: gateway c")
	wantError("a", false)
}
