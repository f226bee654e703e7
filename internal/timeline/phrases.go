package timeline

import (
	"cmp"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/timeline/fields"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	message "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// A phrase describes a kind. Its text starts with "infinitive/Past", unless the ledger writes the
// kind. {a.b} is a field of the body, and {a.b:format} formats it. A part in brackets is left out
// if its field is missing. If any other field is missing, such as for a reader who may not read
// bodies, the verb is followed by object.
type phrase struct {
	body         any
	text, object string
}

var phrases = map[string]phrase{
	registry.KindRegister:     {registry.RegisterBody{}, "register/Registered the {type} {id:identity}", "an identity"},
	registry.KindRotate:       {registry.RotateBody{}, "rotate/Rotated the key of {id:identity}", "a key"},
	registry.KindSuspend:      {registry.StatusBody{}, "suspend/Suspended {id:identity}[, reason {reason}]", "an identity"},
	registry.KindResume:       {registry.StatusBody{}, "resume/Resumed {id:identity}", "an identity"},
	registry.KindRevoke:       {registry.StatusBody{}, "revoke/Revoked {id:identity}[, reason {reason}]", "an identity"},
	registry.KindConfirm:      {registry.ConfirmBody{}, "confirm/Confirmed {id:identity}", "an identity"},
	registry.KindErase:        {registry.EraseBody{}, "erase/Erased the personal data of {index:event}", "personal data"},
	registry.KindRegisterLink: {registry.RegisterLinkBody{}, "register/Registered " + delegation, "a delegation"},
	registry.KindAssignLink:   {registry.AssignLinkBody{}, "assign/Assigned " + delegation, "a delegation"},
	registry.KindRevokeLink:   {registry.RevokeLinkBody{}, "revoke/Revoked a delegation", ""},
	registry.KindTokenCreate:  {registry.TokenCreateBody{}, "create/Created an API key for {agent:identity}[, until {expires:time}]", "an API key"},
	registry.KindTokenRevoke:  {registry.TokenRevokeBody{}, "revoke/Revoked an API key", ""},
	ledger.KindRoleSet:        {ledger.RoleSetBody{}, "set/Set the roles of {id:identity}[ to {roles}]", "roles"},
	ledger.KindEraseSubject:   {ledger.EraseSubjectBody{}, "erase/Erased the personal data of a subject", ""},
	ledger.KindHoldSet:        {ledger.HoldBody{}, "set/Set a legal hold", ""},
	ledger.KindHoldRelease:    {ledger.HoldBody{}, "release/Released a legal hold", ""},
	ledger.KindRetentionSet:   {ledger.RetentionBody{}, "change/Changed the retention periods", ""},
	outbox.KindSet:            {outbox.SetBody{}, "set/Set the channel {name}", "a channel"},
	outbox.KindRemove:         {outbox.RemoveBody{}, "remove/Removed the channel {name}", "a channel"},

	meter.CallReserve:      {meter.CallReserveBody{}, "call/Called {model}", "a model"},
	meter.CallSettle:       {meter.CallSettleBody{}, "finish/Finished a model call", ""},
	meter.CallResolved:     {meter.CallSettleBody{}, "A model call was resolved", ""},
	meter.CallResolve:      {meter.CallSettleBody{}, "resolve/Resolved the model call of {call:event}[, reason {reason}]", "a model call"},
	meter.Usage:            {nil, "record/Recorded usage", ""},
	meter.Account:          {meter.AccountBody{}, "create/Created the account {id:account}", "an account"},
	meter.Set:              {meter.QuotaBody{}, "set/Set the limit of {account:account} to {limit:amount} {period:period}", "a limit"},
	meter.Raise:            {meter.RaiseBody{}, "raise/Raised the limit of {account:account} by {by:amount} {period:period}[, until {until:time}]", "a limit"},
	meter.Reserve:          {meter.ReserveBody{}, "reserve/Reserved up to {want:amount}", "quota"},
	meter.Settle:           {meter.SettleBody{}, "settle/Settled the reservation of {lease:event}", "a reservation"},
	meter.Close:            {meter.CloseBody{}, "close/Closed the reservation of {lease:event}", "a reservation"},
	meter.Reverse:          {meter.ReverseBody{}, "reverse/Reversed the usage of {index:event}[, reason {reason}]", "usage"},
	meter.LeaseExpired:     {meter.LeaseExpiry{}, "The reservation of {lease:event} expired", "A reservation expired"},
	meter.ThresholdReached: {meter.Threshold{}, "{account:account} reached {percent}% of {limit:amount} {period:period}", "An account reached a threshold"},
	meter.BookPropose:      {meter.BookBody{}, "propose/Proposed a price book", ""},
	meter.BookActivate:     {meter.BookBody{}, "approve/Approved a price book", ""},
	meter.InvoiceIssue:     {meter.InvoiceBody{}, "issue/Issued an invoice", ""},

	oversight.Publish:        {oversight.PublishBody{}, "publish/Published a policy", ""},
	oversight.Request:        {oversight.RequestBody{}, "request/Requested an action", ""},
	oversight.Vote:           {oversight.VoteBody{}, "decide/Decided {request:request}", "a request"},
	oversight.Decide:         {oversight.DecideBody{}, "decide/Decided {ballots:ballots}", "a request"},
	oversight.Withdraw:       {oversight.RefBody{}, "withdraw/Withdrew an approval of {request:request}", "an approval"},
	oversight.Cancel:         {oversight.RefBody{}, "cancel/Cancelled {request:request}", "a request"},
	oversight.Claim:          {oversight.ClaimBody{}, "start/Started the action of {request:request}", "an approved action"},
	oversight.Report:         {oversight.ReportBody{}, "report/Reported {request:request} as {result}", "a result"},
	oversight.Comment:        {oversight.CommentBody{}, "comment/Commented on {request:request}", "on a request"},
	oversight.Review:         {oversight.ReviewBody{}, "review/Reviewed {request:request}", "a request"},
	oversight.Granted:        {oversight.Grant{}, "Approval of {request:request} is complete", "A request was approved"},
	oversight.Denied:         {oversight.Resolution{}, "Approval of {request:request} was denied", "A request was denied"},
	oversight.Escalated:      {oversight.Resolution{}, "Approval of {request:request} was escalated", "A request was escalated"},
	oversight.Expired:        {oversight.Resolution{}, "Nobody decided {request:request} in time", "A request expired"},
	oversight.Lapsed:         {oversight.Resolution{}, "Approval of {request:request} was not used in time", "An approval lapsed"},
	oversight.Unknown:        {oversight.Resolution{}, "The result of {request:request} was not reported", "A result was not reported"},
	oversight.Standing:       {oversight.StandingBody{}, "give/Gave {agent:identity} a standing approval of {operation} on {resource}", "a standing approval"},
	oversight.RevokeStanding: {oversight.RevokeStandingBody{}, "revoke/Revoked the standing approval of {grant:event}", "a standing approval"},
	oversight.Stop:           {oversight.StopBody{}, "change/Changed a kill switch", ""},
	oversight.SetApprover:    {oversight.ApproverBody{}, "set/Set the approver {human:identity}[, groups {groups}]", "an approver"},
	oversight.Invite:         {oversight.InviteBody{}, "invite/Invited {human:identity}", "a person"},
	oversight.Enroll:         {oversight.EnrollBody{}, "add/Added a passkey", ""},
	oversight.RevokePasskey:  {oversight.RevokePasskeyBody{}, "remove/Removed a passkey of {human:identity}", "a passkey"},
	oversight.Session:        {oversight.SessionBody{}, "sign/Signed in to the console[ ({method})]", ""},
	oversight.SignOut:        {oversight.SignOutBody{}, "end/Ended a console session", ""},
	oversight.Away:           {oversight.AwayBody{}, "set/Set the absence of {human:identity}[, until {until:time}]", "an absence"},
	oversight.Confirm:        {oversight.ConfirmBody{}, "confirm/Confirmed a change with a passkey", ""},

	sandbox.Create:    {sandbox.CreateBody{}, "create/Created a sandbox from {template}, network {network}", "a sandbox"},
	sandbox.Claim:     {sandbox.ClaimBody{}, "run/Ran {command:command} in a sandbox from {template}", "a command in a sandbox"},
	sandbox.Extend:    {sandbox.ExtendBody{}, "extend/Extended {claim:sandbox}", "a sandbox"},
	sandbox.Kill:      {sandbox.KillBody{}, "end/Ended {claim:sandbox}", "a sandbox"},
	sandbox.Bind:      {sandbox.BindBody{}, "start/Started {claim:sandbox}", "a sandbox"},
	sandbox.Sample:    {sandbox.SampleBody{}, "measure/Measured {claim:sandbox}", "a sandbox"},
	sandbox.Token:     {sandbox.TokenBody{}, "issue/Issued a token for {claim:sandbox}", "a token for a sandbox"},
	sandbox.Usage:     {sandbox.UsageBody{}, "measure/Measured {claim:sandbox}", "a sandbox"},
	sandbox.Report:    {sandbox.ReportBody{}, "report/Reported {claim:sandbox} as {status}", "on a sandbox"},
	sandbox.Allocated: {sandbox.Claimed{}, "A node took {claim:sandbox}", "A node took a sandbox"},
	sandbox.Expired:   {sandbox.Expiry{}, "The time of {claim:sandbox} ran out[: {reason}]", "A sandbox expired"},
	sandbox.Gap:       {sandbox.GapBody{}, "The last report of {claim:sandbox} is missing", "A sandbox's last report is missing"},

	message.Send:    {message.SendBody{}, "send/Sent a message to {to:identity}", "a message"},
	message.Open:    {message.OpenBody{}, "open/Opened an encrypted session with {to:identity}", "an encrypted session"},
	message.Ack:     {message.AckBody{}, "acknowledge/Acknowledged messages", ""},
	message.Close:   {message.CloseBody{}, "close/Closed the encrypted session of {session:event}", "an encrypted session"},
	message.Keys:    {message.KeysBody{}, "publish/Published messaging keys", ""},
	message.Prekeys: {message.PrekeysBody{}, "publish/Published one-time messaging keys", ""},
	message.Expired: {message.ExpiredBody{}, "A message to {to:identity} expired unread", "A message expired unread"},
}

const delegation = "a delegation from {body.issuer:identity} to {body.subject:identity}[, until {body.expires:time}]"

var choiceVerbs = map[any]string{
	"approve": "approve/Approved", "deny": "deny/Denied", "abstain": "abstain/Abstained on", "edit": "edit/Edited",
	"respond": "answer/Answered", "break_glass": "use/Used break-glass on", "withdraw": "withdraw/Withdrew an approval of",
}

type object = map[string]any

// textOf returns a kind's phrase, or another one if a field changes what the event means.
func textOf(kind string, body object) string {
	text := phrases[kind].text
	switch {
	case body == nil:
	case choiceVerbs[body["choice"]] != "":
		return strings.Replace(text, "decide/Decided", choiceVerbs[body["choice"]], 1)
	case kind == oversight.Stop:
		whom := "{agent:identity}"
		if body["agent"] == nil {
			whom = "all agents"
		}
		if body["resume"] == true {
			return "clear/Cleared the kill switch for " + whom
		}
		return "stop/Stopped " + whom + " with the kill switch"
	case kind == meter.Set && body["mode"] == meter.Remove.String():
		return "remove/Removed the {meter} limit {period:period} of {account:account}"
	case kind == registry.KindRevoke && body["key"] != nil:
		return "revoke/Revoked a key of {id:identity}"
	}
	return text
}

var (
	verbs       = regexp.MustCompile(`^(\w+)/(\w+)`)
	placeholder = regexp.MustCompile(`\[([^{]*)\{([\w.]+):?(\w*)\}([^\]]*)\]|\{([\w.]+):?(\w*)\}`)
	plainWord   = regexp.MustCompile(`^[\w./:@*+-]{1,64}$`)
)

// phrase describes an event by its kind's phrase. An unknown kind is named as it is.
func (e *event) phrase() Sentence {
	p, known := phrases[e.Kind]
	if !known {
		return Sentence{words(e.verb("record", "Recorded") + " " + e.Kind)}
	}
	body, _ := fields.Decode(e.body, reflect.TypeOf(p.body)).(object)
	text, lead := textOf(e.Kind, body), ""
	if m := verbs.FindStringSubmatch(text); m != nil {
		lead, text = e.verb(m[1], m[2]), text[len(m[0]):]
	}
	s, at := Sentence{words(lead)}, 0
	for _, m := range placeholder.FindAllStringSubmatch(text, -1) {
		before, _, _ := strings.Cut(text[at:], m[0])
		s, at = append(s, words(before)), at+len(before)+len(m[0])
		switch parts := e.format(body, m[2]+m[5], m[3]+m[6]); {
		case parts != nil:
			s = append(append(append(s, words(m[1])), parts...), words(m[4]))
		case m[5] != "":
			return Sentence{words(strings.TrimSpace(lead + " " + p.object))}
		}
	}
	return append(s, words(text[at:]))
}

// format returns nil if the field is missing.
func (e *event) format(body object, path, format string) Sentence {
	var v any = body
	for name := range strings.SplitSeq(path, ".") {
		o, _ := v.(object)
		v = o[name]
	}
	items, isList := v.([]any)
	if v == nil || v == "" || isList && len(items) == 0 {
		return nil
	}
	text := fmt.Sprint(v)
	n, _ := strconv.ParseUint(text, 10, 64)
	id, _ := nhi.ParseID(text)
	switch format {
	case "identity":
		return Sentence{identity(id)}
	case "account":
		return Sentence{account(id)}
	case "request", "sandbox", "event":
		return Sentence{numbered(Link(format), format, n)}
	case "ballots":
		return e.ballots(items)
	case "time":
		t, _ := time.Parse(time.RFC3339Nano, text)
		return Sentence{words(t.Format("Jan 2, 2006, 15:04 UTC"))}
	case "period":
		return Sentence{words(periodText(text, body["last"]))}
	case "amount":
		name, _ := body["meter"].(string)
		if currency, ok := money.Currency(name); ok {
			return Sentence{words(money.Format(n, currency))}
		}
		return Sentence{words(grouped(n) + " "), value(name)}
	}
	if !isList {
		return Sentence{value(text)}
	}
	texts := make([]string, len(items))
	for i, item := range items {
		if texts[i] = fmt.Sprint(item); !plainWord.MatchString(texts[i]) {
			texts[i] = strconv.Quote(texts[i])
		}
	}
	if format == "command" {
		return Sentence{words("`"), excerpt(strings.Join(texts, " "), maxNote), words("`")}
	}
	return Sentence{excerpt(strings.Join(texts, ", "), maxNote)}
}

func periodText(period string, last any) string {
	switch {
	case period == meter.Total.String():
		return "in total"
	case last != nil:
		return fmt.Sprintf("per %v %s", last, period)
	}
	return "per " + period
}

// ballots names the requests of a decision, and marks those on which it had no effect.
func (e *event) ballots(ballots []any) (s Sentence) {
	var results []oversight.BallotResult
	if decided, err := oversight.DecodeDecided(e.detail); err == nil && e.accepted() {
		results = decided.Results
	}
	for i, ballot := range ballots[:min(len(ballots), oversight.MaxBallots)] {
		if i > 0 {
			s = append(s, words(", "))
		}
		b, _ := ballot.(object)
		s = append(s, e.format(b, "request", "request")...)
		if i < len(results) && !results[i].Counted {
			s = append(s, words(" ("+strings.ReplaceAll(cmp.Or(string(results[i].Refused), "not counted"), "_", " ")+")"))
		}
	}
	return s
}

// value quotes free text, which could otherwise pass for the sentence.
func value(text string) Part {
	if plainWord.MatchString(text) {
		return words(text)
	}
	return excerpt(strconv.Quote(text), maxNote)
}

// meterResults has the types that the result of accepted usage or of a model call can have.
var meterResults = []any{meter.UsageDetail{}, meter.CallOverrun{}, countedCall{}}

// countedCall is the result of reserving a free call whose tokens a quota counts.
type countedCall struct {
	Counted bool `cbor:"1,keyasint"`
}

// Fields returns an event's body and result as JSON values with named fields. Each is nil if its type
// is unknown. A body omits keys, signatures and whatever does not fit its type.
func Fields(view *cretov1.EventView) (body, result any) {
	e, err := parseEvent(view)
	if err != nil {
		return nil, nil
	}
	t := reflect.TypeOf(phrases[e.Kind].body)
	body, result = fields.Decode(e.body, t), fields.Detail(e.Leaf, t, view.GetDetail())
	if result != nil || e.Outcome.Code != verify.OutcomeAccepted {
		return body, result
	}
	if c := categoryOf(e.Kind); c == Usage || c == ModelCall || e.Kind == message.Send {
		for _, v := range meterResults {
			if t := reflect.TypeOf(v); canon.Unmarshal(e.detail, reflect.New(t).Interface()) == nil {
				return body, fields.Decode(e.detail, t)
			}
		}
	}
	return body, nil
}
