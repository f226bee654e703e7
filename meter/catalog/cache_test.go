package catalog

import (
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestCacheFollowsTheCatalogue(t *testing.T) {
	f := newFixture(t)
	var c Cache
	after := func(name string, body any) []Definition {
		f.Accepted(f.Submit(f.Event(f.Authority, name, body))...)
		s := f.Read()
		defer s.Close()
		tenant, err := s.Tenant(f.Tenant)
		if err != nil {
			t.Fatal(err)
		}
		sources, err := c.Sources(s, tenant)
		if err != nil {
			t.Fatal(err)
		}
		return sources["gpu_hours"]
	}
	first := after(kind.MeterDefine, gpu(1, 2))
	if same := after(kind.Account, kind.AccountBody{ID: nhi.ID{1}, Type: "org"}); &same[0] != &first[0] {
		t.Error("the catalogue was read again though it has not changed")
	}
	if got := after(kind.MeterDefine, gpu(2, 3)); got[0].Version != 2 {
		t.Errorf("got %+v, want version 2", got)
	}
	if got := after(kind.MeterRetire, kind.RetireBody{Name: "gpu_hours", Version: 2}); got != nil {
		t.Errorf("got %+v, want it retired", got)
	}
}
