package kind

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func contract() FundBody {
	return FundBody{
		ID: nhi.ID{1}, Customer: nhi.ID{2}, Type: Prepaid, Name: "c", Amount: 9, Price: 8, Meters: []string{"a", "b"}, Start: 1, End: 2, Months: 1, Rollover: 50,
		Overage: []OverageTier{{UpTo: 5, Rate: ListRate}, {Rate: MaxRate}},
	}
}

func TestFundBodiesAreBounded(t *testing.T) {
	var b FundBody
	refused := func(field string, change func()) {
		t.Helper()
		if b = contract(); b.Check() != nil {
			t.Fatal(b.Check())
		}
		change()
		if bad, is := errors.AsType[*InvalidError](b.Check()); !is || bad.Field != field {
			t.Errorf("got %v, want %s refused", b.Check(), field)
		}
	}
	refused("type", func() { b.Type = 4 })
	refused("name", func() { b.Name = "a\nb" })
	refused("amount", func() { b.Price = MaxFund + 1 })
	refused("price", func() { b.Type = Postpaid })
	refused("start", func() { b.Start = 0 })
	refused("end", func() { b.End = b.Start })
	refused("end", func() { b.End, b.Months = 0, 0 })
	refused("rollover", func() { b.Rollover = 101 })
	refused("rollover", func() { b.Months = 0 })
	refused("top-up", func() { b.TopUpBelow = 1 })
	refused("top-up", func() { b.TopUpBelow, b.TopUpTo = 1, 2 })
	refused("meters", func() { b.Meters[1] = "a" })
	refused("overage", func() { b.Type = Wallet })
	refused("overage", func() { b.Overage[0].UpTo = 0 })
	refused("overage", func() { b.Overage[1].UpTo = 6 })
	refused("overage", func() { b.Overage[1].Rate++ })
}
