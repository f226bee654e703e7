package demo

import (
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/meter/trace"
	"github.com/creto-systems/creto/test/shared"
)

func TestMadeTraceHasTheRecordedShape(t *testing.T) {
	f, err := os.Open(shared.Path(t, "data", "azure-llm-code.csv"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	recorded, _, err := trace.Read(f.Name(), f, trace.Options{})
	if err != nil {
		t.Fatal(err)
	}
	made := madeTrace(0)
	if len(made) != len(recorded) || len(made) != traceRows {
		t.Fatalf("got %d generated and %d recorded requests, want %d", len(made), len(recorded), traceRows)
	}
	if diff := cmp.Diff(made, madeTrace(0)); diff != "" {
		t.Errorf("generated twice (-first +second):\n%s", diff)
	}
	wantIn, wantOut := tokensOf(recorded)
	gotIn, gotOut := tokensOf(made)
	within := func(what string, got, want float64) {
		if got < want/2 || got > want*2 {
			t.Errorf("%s: got %.0f, want within a factor of two of %.0f", what, got, want)
		}
	}
	within("input tokens", float64(gotIn), float64(wantIn))
	within("output tokens", float64(gotOut), float64(wantOut))
	within("duration", made[traceRows-1].After.Seconds(), recorded[traceRows-1].After.Seconds())
}
