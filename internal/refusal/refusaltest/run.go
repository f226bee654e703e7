package refusaltest

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/refusal"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Answer is an API's answer to a refusal.
type Answer struct {
	Codes string // what programs read
	Text  string // what people read
}

// causeWords match a text that names a cause. A refusal by a domain rule names none of these.
var causeWords = map[refusal.Cause]*regexp.Regexp{
	refusal.KillSwitch: regexp.MustCompile(`kill switch`),
	refusal.Policy:     regexp.MustCompile(`polic(y|ies)`),
	refusal.Delegation: regexp.MustCompile(`its delegation|delegation (chain|must)|delegation's (scope|status)|rule: (outside scope|expired|token revoked)`),
	refusal.Quota:      regexp.MustCompile(`quota or budget|\bleft\b`),
}

// Run asks an API to explain every case that its kinds of events can get. Cases without a kind get
// the first one. Each answer must name the case's cause and no other. Run returns the answers, for
// a golden file.
func Run(t *testing.T, kinds []string, explain func(Case) Answer) string {
	t.Helper()
	var out strings.Builder
	for _, c := range Cases {
		if c.Kind = cmp.Or(c.Kind, kinds[0]); !slices.Contains(kinds, c.Kind) {
			continue
		}
		a := explain(c)
		for cause, words := range causeWords {
			if got, want := words.MatchString(a.Text), cause == c.Cause; got != want {
				t.Errorf("%s: got %q; names the cause %q: %t, want %t", c.Name, a.Text, cause, got, want)
			}
		}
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
