package counter

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/gap"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolcatalog"
)

// linked is the facts of one link.
type linked struct {
	control.Facts
	request uint64
}

// factsOf returns the links of an accepted leaf, and their chain. Most leaves have none.
func factsOf(v ledger.View, leaf *verify.Leaf, payload []byte) (control.Chain, []linked) {
	if control.IsConfiguration(leaf.Kind) {
		if f := changeFacts(v, leaf, payload); f != nil {
			return control.Configuration, []linked{{Facts: *f}}
		}
		return 0, nil
	}
	var f control.Facts
	switch leaf.Kind {
	case control.KindGap:
		b := bodyOf[gap.Body](payload)
		f = control.Facts{Subject: b.Agent, State: b.Type, Name: b.Client, Session: b.Session}
		if !b.Person.IsZero() {
			f.People = []nhi.ID{b.Person}
		}
	case control.KindUnchecked:
		f = uncheckedFacts(bodyOf[control.UncheckedBody](payload), leaf.Payload)
	case control.KindReject:
		return control.Configuration, rejectionFacts(v, bodyOf[request.CloseBody](payload))
	case control.KindRestored:
		r := unmarshal[ledger.Restore](payload)
		f = control.Facts{LostFrom: r.Cutoff, LostTo: r.Resumed}
	case control.KindVoid:
		f = control.Facts{Subject: leaf.Agent, Name: strconv.FormatUint(leaf.Cause.Index, 10)}
	default:
		return control.Requests, requestFacts(v, leaf, payload)
	}
	return control.Requests, []linked{{Facts: f}}
}

// unmarshal decodes what its handler has accepted, so it cannot fail.
func unmarshal[T any](raw []byte) *T {
	b := new(T)
	_ = canon.UnmarshalMax(raw, b, len(raw))
	return b
}

func rawBody(payload []byte) []byte {
	ev, err := nhi.DecodeEvent(payload)
	if err != nil {
		return nil
	}
	return ev.Body
}

func bodyOf[T any](payload []byte) *T { return unmarshal[T](rawBody(payload)) }

// requestFacts returns the state of the request that a leaf moves, if that needs a second person.
func requestFacts(v ledger.View, leaf *verify.Leaf, payload []byte) []linked {
	id, ok := oversight.MovedRequest(leaf, payload)
	if !ok {
		return nil
	}
	r, ok := oversight.SecondPersonRequest(v, id)
	if !ok {
		return nil
	}
	f := linked{request: id, Facts: control.Facts{State: r.State.String()}}
	timedOut := leaf.Kind == kind.Expired || leaf.Kind == kind.Lapsed
	if timedOut && v.Active() >= level.Unobserved && unmarshal[kind.Resolution](payload).State == kind.StateCancelled {
		f.State = control.Voided
	}
	for _, vote := range r.Votes {
		f.Votes = append(f.Votes, control.Vote{Human: vote.Human, Choice: vote.Choice.String(), Assurance: vote.Assurance.String(), Standing: vote.Standing})
	}
	// A break-glass is also a gap, which belongs to its own time and not to the request's.
	if i := slices.IndexFunc(r.Votes, func(v oversight.Vote) bool { return v.Choice == kind.BreakGlass }); i >= 0 && leaf.Kind == kind.Granted {
		emergency := control.Facts{Actor: r.Votes[i].Human, Subject: r.Agent, Name: strconv.FormatUint(id, 10)}
		return []linked{f, {Facts: emergency}}
	}
	if id != leaf.Index {
		return []linked{f}
	}
	f.Actor, f.Subject = r.Agent, r.Agent
	if links, _ := registry.Walk(ledger.RegistryView(v), leaf.Link, id); len(links) > 0 {
		f.Subject = links[0].Link.Issuer
	}
	f.Team = cmp.Or(r.Team, teamOf(v, r.Account))
	f.Operation, f.Resource = r.Action.Operation, r.Action.Resource
	f.Rules, f.Causes = r.Policies, r.Causes
	// A JWT that names no starter records no job, so the request has no such cause.
	if token := registry.TokenProvenance(ledger.RegistryView(v), leaf.Token); token.Workload && token.Job == 0 {
		f.Causes = append(slices.Clone(f.Causes), kind.Cause{Role: kind.CauseStarter, Index: id})
	}
	if leaf.Kind == kind.BudgetRequest {
		f.Parameters = raiseText(&bodyOf[kind.BudgetRequestBody](payload).Raise)
	} else {
		f.Payload = leaf.Payload
	}
	return []linked{f}
}

// raiseText says what a budget request asks for. It is part of the record's format.
func raiseText(b *kind.BudgetRaise) string {
	amount := strconv.FormatInt(b.By, 10) + " " + b.Meter
	if currency, ok := money.Currency(b.Meter); ok {
		amount = money.Format(uint64(b.By), currency) + money.Scope(b.Meter)
	}
	return "raise by " + amount + " (period: " + b.Period + ") until " + time.Unix(0, b.Until).UTC().Format(time.RFC3339)
}

func teamOf(v ledger.View, account nhi.ID) nhi.ID {
	return oversight.CallerTeam(v, nil, account, meter.Ancestors).Account
}

// changeFacts returns the facts of a configuration event, or nil for a routine one.
func changeFacts(v ledger.View, leaf *verify.Leaf, payload []byte) *control.Facts {
	f := &control.Facts{Actor: leaf.Agent}
	switch leaf.Kind {
	case kind.Publish:
		f.Payload = leaf.Payload
		if v.Active() >= level.Upstreams {
			f.Rules = upstream.RemovedServers(v)
		}
		if v.Active() >= level.TeamSplits {
			f.UnusedTeams = unusedTeams(v, bodyOf[kind.PublishBody](payload))
		}
	case control.KindRoles:
		b := bodyOf[ledger.RoleSetBody](payload)
		f.Subject = b.ID
		for _, role := range b.Roles {
			f.Roles = append(f.Roles, role.String())
		}
	case control.KindSignIn:
		for _, rule := range bodyOf[access.RulesBody](payload).Rules {
			if slices.Contains(rule.Actions, callerteam.SupervisedAction) {
				f.Groups = append(f.Groups, rule.Group)
			} else {
				f.Unsupervised = append(f.Unsupervised, rule.Group)
			}
		}
	case control.KindPerson:
		b := bodyOf[access.PersonBody](payload)
		f.Subject, f.Name, f.Groups = b.Human, b.Rule, b.Groups
	case control.KindSCIMMember:
		b := bodyOf[access.SCIMMemberBody](payload)
		f.Subject, f.Name, f.Groups = b.Human, b.Rule, b.Groups
	case control.KindTools:
		b := bodyOf[toolcatalog.Body](payload)
		f.Subject, f.Name, f.Parameters = b.Agent, b.Name, toolcatalog.Sentence(v, b)
	case outbox.KindSet:
		b := bodyOf[outbox.SetBody](payload)
		f.Name, f.State = b.Name, b.Relay
	case outbox.KindRemove:
		f.Name = bodyOf[outbox.RemoveBody](payload).Name
	case request.KindAccept:
		b := bodyOf[request.AcceptBody](payload)
		f.Subject, f.Name = b.Sender, strconv.FormatUint(b.Request, 10)
		if v.Active() >= level.Unobserved {
			if r := request.Get(v, b.Request); r != nil && r.First != nil {
				f.State = control.FirstOfTwo
			}
		}
	case request.KindSettings:
		b := bodyOf[request.SettingsBody](payload)
		f.State, f.People = either(b.Enabled, "allowed", "forbade"), b.Proposers
	case workload.KindBind:
		b := bodyOf[workload.BindBody](payload)
		f.Subject, f.Name = b.Agent, b.Name
		if b.GrantsSignUp(v) {
			f.State = control.SignsUp
		}
	case upstream.KindSet:
		e := bodyOf[upstream.Entry](payload)
		f.Name, f.State = upstream.Label(e.Type, e.Name), e.Describe()
		f.Parameters = upstream.Bypassed(v, e)
	case upstream.KindRemove:
		b := bodyOf[upstream.RemoveBody](payload)
		f.Name = upstream.Label(b.Type, b.Name)
	case upstream.KindRecord:
		b := bodyOf[upstream.RecordBody](payload)
		f.Name, f.State = upstream.Noun(b.Type)+"s", b.Describe()
		if b.Separate {
			f.Subject = leaf.Agent
		}
	case workload.KindUnbind:
		f.Name = bodyOf[workload.UnbindBody](payload).Name
	case workload.KindStarters:
		b := bodyOf[workload.StartersBody](payload)
		f.Name, f.State = b.Name, either(b.Required, "required", "optional")
	case meterkind.MoveAccount:
		f.Subject, f.State = bodyOf[meterkind.MoveAccountBody](payload).Account, "that of no team"
		if team := oversight.TeamOf(v, teamOf(v, f.Subject)); team != nil {
			f.State = team.Supervision
		}
	case registry.KindRegisterLink:
		return unsupervisedRoot(f, bodyOf[registry.RegisterLinkBody](payload).Body)
	case registry.KindAssignLink:
		return unsupervisedRoot(f, bodyOf[registry.AssignLinkBody](payload).Body)
	default:
		body, _ := kind.DecodeBody(leaf.Kind, rawBody(payload)) // some kinds have no further facts
		return approverFacts(v, f, body)
	}
	return f
}

// unsupervisedRoot returns nil unless a link starts a delegation chain without supervision.
func unsupervisedRoot(f *control.Facts, raw []byte) *control.Facts {
	link, err := registry.DecodeLink(raw)
	if err != nil || !link.Parent.IsZero() {
		return nil
	}
	if slices.ContainsFunc(link.Scopes, func(s registry.Scope) bool { return slices.Contains(s.Actions, callerteam.SupervisedAction) }) {
		return nil
	}
	f.Subject = link.Subject
	return f
}

// approverFacts completes changeFacts for the bodies of package oversight.
func approverFacts(v ledger.View, f *control.Facts, body kind.Body) *control.Facts {
	if act, ok := body.(kind.Act); ok { // a node signs these for a person
		f.Actor = cmp.Or(act.Actor().Human, f.Actor)
	}
	switch b := body.(type) {
	case *kind.TeamBody:
		f.Subject, f.State, f.Groups, f.People = b.Account, b.Supervision, b.Groups, b.People
		f.OtherPrograms = oversight.TeamOf(v, b.Account).OtherPrograms
	case *kind.ManagersBody:
		f.Subject, f.People = b.Account, b.Managers
	case *kind.ApproverBody:
		f.Subject, f.Groups = b.Human, b.Groups
	case *kind.InviteBody:
		f.Subject = b.Human
	case *kind.EnrollBody:
		f.Subject = b.Human
	case *kind.RevokePasskeyBody:
		f.Subject = b.Human
	case *kind.AwayBody:
		if f.Subject = b.Human; !b.Substitute.IsZero() {
			f.People = []nhi.ID{b.Substitute}
		}
	case *kind.JoinBody:
		f.Subject, f.People, f.State = b.Human, []nhi.ID{b.Other}, either(b.Different, "different people", control.OnePerson)
	case *kind.StandingBody:
		if b.Always { // an owner's, which replaces no second person
			return nil
		}
		f.Subject, f.Name = b.Agent, b.Operation
	case *kind.RevokeStandingBody:
		if grant, ok := oversight.GetStandingGrant(v, b.Grant); ok && grant.Terms.Always {
			return nil
		}
		f.Name = strconv.FormatUint(b.Grant, 10)
	case *kind.StopBody:
		f.Subject, f.State = b.Agent, either(b.Resume, "cleared", "set")
	}
	return f
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}
