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

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/meter/money"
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

// restrictedCommand matches a clause that names a command which an agent of a strict tenant cannot
// run, and privilegedParty matches somebody who can.
var (
	restrictedCommand = regexp.MustCompile(`[^;\n]*creto (kill-switch|policy|inference calls|price|identity list|cluster|(quota|budget) (set|raise))`)
	privilegedParty   = regexp.MustCompile(`admin|approver|operator|owner`)
)

// Run asks an API to explain every case that its kinds of events can get. Cases without a kind get
// the first one. Each answer must name the case's cause and no other, give money in its currency,
// and say who can run a command that an agent cannot. Run returns the answers, for a golden file.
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
		checkMoney(t, c, a.Text)
		for _, clause := range restrictedCommand.FindAllString(a.Text, -1) {
			if !privilegedParty.MatchString(clause) {
				t.Errorf("%s: got %q, want it to say who can run the command", c.Name, clause)
			}
		}
		if n := strings.Count(a.Text, "stops this agent"); n > 1 {
			t.Errorf("%s: got %q, which states the cause %d times", c.Name, a.Text, n)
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

// checkMoney checks that a refusal by a budget has the limit in its currency, and neither the stored
// integers nor the meter's name.
func checkMoney(t *testing.T, c Case, text string) {
	t.Helper()
	why := refusal.Decode(c.Kind, c.Outcome, c.Detail)
	if why.Currency == "" {
		return
	}
	q := why.Meter
	if limit := money.Format(q.Limit, why.Currency); !strings.Contains(text, limit) {
		t.Errorf("%s: got %q, want the limit as %s", c.Name, text, limit)
	}
	stored := regexp.MustCompile(fmt.Sprintf(`\b(%s|%d|%d)\b`, q.Meter, q.Limit, q.Want))
	if found := stored.FindString(text); found != "" {
		t.Errorf("%s: got %q, want money instead of %s", c.Name, text, found)
	}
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
