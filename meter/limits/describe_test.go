package limits

import (
	"errors"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestScaled(t *testing.T) {
	reads := 0
	meters := Catalog(func(name string) (Meter, error) {
		if reads++; name == "stored" {
			return Meter{name, &cretov1.Meter{Unit: "GB", Scale: 2}}, nil
		}
		return Meter{}, errors.New("denied")
	}).Cached()
	for range 2 {
		for meter, want := range map[string]string{
			"stored": "36 GB of stored", "gpu_seconds": "3.6 s of gpu_seconds", "rows": "", "cost_usd": "", "sandbox_cpu_ns": "",
		} {
			if got, ok := meters.Scaled(meter, 3600); got != want || ok != (want != "") {
				t.Errorf("%s: got %q, %v, want %q", meter, got, ok, want)
			}
		}
	}
	if reads != 3 {
		t.Errorf("got %d reads, want 3", reads)
	}
}
