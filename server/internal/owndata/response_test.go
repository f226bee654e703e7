package owndata

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestFilterRedactsOthers(t *testing.T) {
	me, other, account := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	ownShare, ownRaise := &cretov1.Share{Account: account[:], Used: 1}, &cretov1.Raise{By: 1, Who: me[:], Reason: "mine"}
	quota := func(c *cretov1.Counter) proto.Message {
		return &cretov1.GetQuotaResponse{Counters: []*cretov1.Counter{c}}
	}
	for _, c := range []struct{ resp, want proto.Message }{
		{
			quota(&cretov1.Counter{
				Remaining: 9, Shares: []*cretov1.Share{{Account: other[:], Used: 2}, ownShare},
				Raises: []*cretov1.Raise{ownRaise, {By: 2, Who: other[:], Reason: "private"}},
			}),
			quota(&cretov1.Counter{Remaining: 9, Shares: []*cretov1.Share{ownShare}, Raises: []*cretov1.Raise{ownRaise, {By: 2}}}),
		},
		{
			&cretov1.GetIdentityResponse{Identity: &cretov1.Identity{Id: other[:], KeyId: []byte{1}, Roles: []string{"auditor"}, RegisteredIndex: 4}},
			&cretov1.GetIdentityResponse{Identity: &cretov1.Identity{Id: other[:], KeyId: []byte{1}}},
		},
	} {
		if !(Owner{ID: me}).Filter(&cretov1.GetQuotaRequest{Account: account[:]}, c.resp) || !proto.Equal(c.resp, c.want) {
			t.Errorf("got %v, want %v", c.resp, c.want)
		}
	}
}

func TestMeterShowsOnlyHowToWriteAmounts(t *testing.T) {
	for name, filter := range map[string]func(req, resp any) bool{"agent": Owner{}.Filter, "member": new(Member).Filter} {
		r := &cretov1.GetMeterResponse{Meter: &cretov1.Meter{Name: "gpu", Unit: "s", Scale: 3, Description: "for Acme", Filters: []*cretov1.MeterFilter{{Values: []string{"acme"}}}}}
		filter(nil, r)
		if m := r.GetMeter(); m.GetUnit() != "s" || m.GetScale() != 3 || m.GetDescription() != "" || len(m.GetFilters()) > 0 {
			t.Errorf("%s: got %v, want the unit and scale without description and filters", name, m)
		}
	}
}
