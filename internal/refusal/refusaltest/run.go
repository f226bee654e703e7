package refusaltest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Answer is an API's answer to a refusal.
type Answer struct {
	Codes string // what programs read
	Text  string // what people read
}

// Run asks an API to explain every case that its kinds of events can get, and returns the answers
// for a golden file. Cases without a kind get the first one.
func Run(t *testing.T, kinds []string, explain func(Case) Answer) string {
	t.Helper()
	var out strings.Builder
	for _, c := range Cases {
		if c.Kind = cmp.Or(c.Kind, kinds[0]); !slices.Contains(kinds, c.Kind) {
			continue
		}
		a := explain(c)
		fmt.Fprintf(&out, "== %s (%s)\n", c.Name, c.Kind)
		for _, line := range []string{a.Codes, a.Text} {
			if line != "" {
				fmt.Fprintln(&out, line)
			}
		}
	}
	return out.String()
}

// StatusAnswer returns the answer in a gRPC error.
func StatusAnswer(err error) Answer {
	st := status.Convert(err)
	a := Answer{Codes: st.Code().String(), Text: st.Message()}
	for _, detail := range st.Details() {
		switch d := detail.(type) {
		case *errdetails.ErrorInfo:
			a.Codes += fmt.Sprintf(" domain=%s reason=%q", d.GetDomain(), d.GetReason())
			if hint := d.GetMetadata()["hint"]; hint != "" {
				a.Text += "\nhint: " + hint
			}
		case *errdetails.RetryInfo:
			a.Codes += " retry=" + d.GetRetryDelay().AsDuration().String()
		case *cretov1.LimitRefusal:
			a.Codes += fmt.Sprintf(" account=%s link=%s currency=%s meter=%s period=%s limit=%s held=%s remaining=%s requested=%s resets=%d",
				d.GetAccount(), d.GetLinkId(), d.GetCurrency(), d.GetMeter(), d.GetPeriod(),
				d.GetLimit(), d.GetHeld(), d.GetRemaining(), d.GetRequested(), d.GetResetsAtNs())
		}
	}
	return a
}
