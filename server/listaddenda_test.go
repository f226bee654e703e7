package server

import (
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/replay"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

func TestListEventsWithAddenda(t *testing.T) {
	lane.Integration(t)
	a := newArgumentsTest(t, 1)
	var want []uint64
	for _, size := range []int{kind.MaxArguments, kind.MaxArguments, 100, 100} {
		want = append(want, a.mustRequest(a.action(1, size), 0))
	}
	for name, conn := range map[string]*grpc.ClientConn{"reader": a.reader, "agent": a.dial(0, a.bot.token, false)} {
		events := cretov1.NewEventServiceClient(conn)
		var got []uint64
		pages := 0
		for page, err := range paging.Pages(t.Context(), events.ListEvents, &cretov1.ListEventsRequest{
			Tenant: a.Tenant[:], Filter: &cretov1.EventFilter{Kind: kind.Request}, WithPayload: true, WithAddenda: true,
		}) {
			a.check(err)
			pages++
			for _, e := range page.GetEvents() {
				one, err := events.GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: a.Tenant[:], Index: e.GetIndex(), WithAddenda: true})
				a.check(err)
				equal := func(a, b *cretov1.Addendum) bool { return proto.Equal(a, b) }
				if got = append(got, e.GetIndex()); len(e.GetAddenda()) == 0 || !slices.EqualFunc(e.GetAddenda(), one.GetEvent().GetAddenda(), equal) {
					t.Errorf("%s: event %d: got %d addenda, want those of GetEvent", name, e.GetIndex(), len(e.GetAddenda()))
				}
			}
		}
		if !slices.Equal(got, want) || pages != 2 {
			t.Errorf("%s: got the events %v in %d pages, want %v in 2", name, got, pages, want)
		}
	}

	o := replay.Options{Draft: &kind.PublishBody{Hard: `@id("x") permit (principal, action, resource) when { context.amount > 1 };`}}
	r, err := replay.FromCluster(t.Context(), policy.Cluster{Conn: a.reader, Tenant: a.Tenant}, o)
	if a.check(err); r.Total != 4 || r.Changed != 4 {
		t.Errorf("replay: got %d of %d calls changed, want 4 of 4", r.Changed, r.Total)
	}
	o.Sample = 1
	r, err = replay.FromCluster(t.Context(), policy.Cluster{Conn: a.reader, Tenant: a.Tenant}, o)
	if a.check(err); r.Total > 1 || r.SamplePercent == 0 {
		t.Errorf("replay of one event: got %d calls in a sample of %v%%", r.Total, r.SamplePercent)
	}
}
