package approval

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// Kind is the kind of file in the report of Verify.
const Kind verify.FileKind = "approval"

// The steps of Verify that follow verify.StepFile.
const (
	StepProofs      = "proofs"
	StepIdentities  = "identities"
	StepTexts       = "texts"
	StepRequest     = "request"
	StepArguments   = "arguments" // only for an erasable action
	StepProposal    = "proposal"  // only if the file has a model call
	StepCauses      = "causes"    // only if the file has leaves of feature level 7
	StepPasskeys    = "passkeys"
	StepVotes       = "votes"
	StepEligibility = "eligibility"
	StepQuorum      = "quorum"
	StepOutcome     = "outcome"
	StepContent     = "content"
)

// Verify verifies an evidence file offline. The report is never nil. The error is a
// *verify.Failure, and the summary is then nil.
func Verify(r io.Reader, t *verify.Trust, o verify.Options) (*verify.Report, *Summary, error) {
	v := &verifier{input: r, trust: t, options: o, report: container.NewReport(Kind)}
	err := container.Run(v.report, []container.Step{
		{Name: verify.StepFile, Check: v.readFile},
		{Name: StepProofs, Check: v.checkProofs},
		{Name: StepTexts, Check: v.checkTexts},
		{Name: StepIdentities, Check: v.checkIdentities},
		{Name: StepRequest, Check: v.checkRequest},
	})
	if err == nil {
		v.report.OK = false // until the remaining steps pass
		err = container.Run(v.report, v.remainingSteps())
	}
	if err != nil {
		v.explainOlderClient()
		return v.report, nil, err
	}
	v.conclude()
	v.labelKeys()
	return v.report, &v.summary, nil
}

// remainingSteps returns the steps that apply to the request that checkRequest has verified.
func (v *verifier) remainingSteps() (steps []container.Step) {
	add := func(name string, check func() (string, error)) {
		steps = append(steps, container.Step{Name: name, Check: check})
	}
	if v.action.Erasable() {
		add(StepArguments, v.checkArguments)
	}
	if len(v.file.Proposal) > 0 {
		add(StepProposal, v.checkProposal)
	}
	if v.file.Level7 || slices.ContainsFunc(v.records, func(r *record) bool { return r.Kind == kind.Causes }) {
		add(StepCauses, v.checkCauses)
	}
	add(StepPasskeys, v.checkPasskeys)
	if v.summary.Allowed {
		add(StepOutcome, v.checkAllowedOutcome)
	} else {
		add(StepVotes, v.checkVotes)
		add(StepEligibility, v.checkEligibility)
		add(StepQuorum, v.checkQuorum)
		add(StepOutcome, v.checkOutcome)
	}
	add(StepContent, v.checkContent)
	return steps
}

// verifier holds what the steps have established so far.
type verifier struct {
	input   io.Reader
	trust   *verify.Trust
	options verify.Options
	report  *verify.Report
	summary Summary

	file       *Evidence
	records    []*record // ascending by index
	identities map[nhi.ID]*identity
	request    *record
	action     *kind.Action
	digest     nhi.Digest // of the request's statement
	end        int64      // of the request
	owner      nhi.ID     // zero unless the policy left the action to the agent's owner
	chains     []*chain
	passkeys   map[uint64]*Passkey // by the index of the event that it signed
	votes      []*vote
	restored   uint64 // index of the last restore that reopened the request, or 0
	textsLost  bool
	grant      *record // nil unless the request was approved
}

// chain is a chain of the request.
type chain struct {
	kind.Chain             // with the humans who could vote
	published  *kind.Chain // as the policy defines it
	step       int         // the last one that began, from 0
	began      int64       // when that step began
	deadline   int64       // of that step

	admitted map[uint64]int // by the index of a vote: the first step that asks one of the voter's groups
}

// leaf returns the leaf with an index and kind, or nil.
func (v *verifier) leaf(index uint64, kindName string) *record {
	for _, r := range v.records {
		if r.Index == index && r.Kind == kindName {
			return r
		}
	}
	return nil
}

// take returns the leaves of some kinds that name the request, and marks them as used.
func (v *verifier) take(kinds ...string) (found []*record) {
	for _, r := range v.records {
		if slices.Contains(kinds, r.Kind) && isAbout(r.body, v.file.Request) {
			r.used, found = true, append(found, r)
		}
	}
	return found
}

// takeOne is take for a kind that a request has at most once.
func (v *verifier) takeOne(kindName string) *record {
	if found := v.take(kindName); len(found) > 0 {
		return found[0]
	}
	return nil
}

func (v *verifier) readFile() (detail string, err error) {
	v.file, detail, err = format.Read(v.input)
	return detail, err
}

func (v *verifier) checkProofs() (string, error) {
	for i, entry := range v.file.Entries {
		r, err := decodeRecord(entry)
		if err != nil {
			return "", container.ExplainEntry(entry.Proof, v.trust, err)
		}
		if i > 0 && r.Index <= v.records[i-1].Index {
			return "", fmt.Errorf("%s is repeated or out of order", r)
		}
		r.linked = r.Kind == kind.Request && r.Index != v.file.Request && r.lacksArguments()
		v.records = append(v.records, r)
	}
	tenant := v.options.Expect.Tenant
	for i, r := range v.records {
		o := verify.Options{Now: v.options.Now}
		if r.Index == v.file.Request {
			o.Expect = v.options.Expect
		}
		if i == len(v.records)-1 {
			o.MaxAge = v.options.MaxAge // the age of the file is that of its last proof
		}
		o.Expect.Tenant, tenant = tenant, &r.proof.Tenant
		report, err := verify.VerifyEventProof(r.Proof, v.trust, o)
		if err != nil {
			report.Failure.Detail = fmt.Sprintf("%s: %s: %s", r, report.Failure.Step, report.Failure.Detail)
			return "", report.Failure
		}
		if r.Index == v.file.Request {
			v.report.Subject = report.Subject
		}
		v.addKeys(r, report.Keys)
		v.report.FeatureLevel = max(v.report.FeatureLevel, report.FeatureLevel)
		v.report.AsOf, v.report.Epoch, v.report.Test = report.AsOf, report.Epoch, v.report.Test || report.Test
	}
	return fmt.Sprintf("%d leaves: signatures, inclusion and checkpoints are valid", len(v.records)), nil
}

// addKeys lists each key once. An event proof calls a node's key an agent's.
func (v *verifier) addKeys(r *record, keys []verify.KeyUse) {
	_, assurance := r.actor()
	byNode := r.Assurance == verify.AssuranceGateway || r.Kind == kind.Enroll || r.Kind == kind.BudgetRequest || r.Kind == ledgerbody.KindSent || r.fromProvider() ||
		r.Kind == access.Job || assurance != 0 && assurance != kind.AssuranceKey
	for _, k := range keys {
		if k.Time = ""; k.Role == "agent" && byNode {
			k.Role, k.Name = "node", ""
		}
		container.AddKey(v.report, k)
	}
}

// labelKeys corrects the role of signers that are not agents. An event proof calls them all agents.
func (v *verifier) labelKeys() {
	types := map[string]string{}
	for _, who := range v.identities {
		types[who.ID] = who.Type
	}
	for i, k := range v.report.Keys {
		if k.Role == "agent" {
			v.report.Keys[i].Role = cmp.Or(types[k.Name], "signer")
		}
	}
}

// checkRequest recomputes the digest that votes cite. It covers the action, the policy and whom
// each chain asks.
func (v *verifier) checkRequest() (string, error) {
	if r := v.leaf(v.file.Request, kind.BudgetRequest); r != nil {
		return v.checkBudgetRequest(r)
	}
	r := v.leaf(v.file.Request, kind.Request)
	if r == nil {
		return "", fmt.Errorf("the file lacks request %d", v.file.Request)
	}
	if !r.Link.IsZero() && len(r.proof.Links) == 0 {
		return "", errors.New("the request's proof lacks the delegation chain")
	}
	i := slices.IndexFunc(v.records, func(p *record) bool { return p.Kind == kind.Publish && p.Index < r.Index })
	var publish *record
	policy := &kind.PublishBody{Hard: authz.DefaultHard} // which can allow an action, but asks nobody
	if i >= 0 {
		publish = v.records[i]
		policy, publish.used = publish.body.(*kind.PublishBody), true
	} else if !r.allowed() {
		return "", errors.New("the file lacks the policy")
	}
	body := r.body.(*kind.RequestBody)
	opened, err := kind.DecodeOpened(r.Detail)
	if err != nil {
		return "", err
	}
	bundle := authz.Bundle{Hard: []byte(policy.Hard), Soft: []byte(policy.Soft), Chains: policy.Chains, Totals: policy.Totals}
	statement := kind.RequestStatement{
		V: 1, Ledger: r.proof.LedgerID, Tenant: r.proof.Tenant, Request: r.Index, Payload: r.Payload, Action: body.Action.Digest(), Rendered: body.Rendered,
		Policy: bundle.Digest(), End: opened.End, Policies: v.file.Policies, Created: r.Time, Chains: []kind.Chain{},
	}
	published, err := v.checkOwner(r, bundle)
	if err != nil {
		return "", err
	}
	if published, err = v.checkTeam(r, published); err != nil {
		return "", err
	}
	for _, c := range v.file.Chains {
		i := slices.IndexFunc(published, func(p kind.Chain) bool { return p.Name == c.Name && len(p.Steps) == len(c.Steps) })
		if i < 0 {
			return "", fmt.Errorf("the policy has no chain %q with %d steps", c.Name, len(c.Steps))
		}
		frozen := c.freeze(&published[i])
		statement.Chains, v.chains = append(statement.Chains, frozen), append(v.chains, &chain{Chain: frozen, published: &published[i], admitted: map[uint64]int{}})
	}
	if v.digest = statement.Digest(); v.digest != opened.RequestDigest {
		return "", errors.New("the policy, rules or approvers do not match the digest that the ledger recorded for the request")
	}
	v.request, v.action, v.end, r.used = r, &body.Action, opened.End, true
	v.summarizeRequest(body, &statement)
	v.summarizePolicy(publish, policy, statement.Policy)
	if v.summary.Allowed {
		return fmt.Sprintf("the action and the policy that allowed it match the digest of request %d", r.Index), nil
	}
	return fmt.Sprintf("the action, the policy and the approvers match the digest of request %d", r.Index), nil
}

func (v *verifier) summarizeRequest(body *kind.RequestBody, statement *kind.RequestStatement) {
	r, s := v.request, &v.summary
	s.Request, s.ShortCode, s.Requested, s.Ends = r.Index, kind.ShortCode(v.digest), formatTime(r.Time), formatTime(statement.End)
	s.Action, s.Supersedes, s.WithToken = actionOf(v.action), body.Supersedes, r.Assurance == verify.AssuranceGateway
	s.Root, s.Allowed = v.report.Subject.Root, r.allowed()
	s.Reason, s.Memory = v.text(r, body.Reasoning), v.text(r, body.Memory)
	if body.Rendered != statement.Action {
		s.Rendered = fmt.Sprintf("%x", body.Rendered)
	}
	for _, id := range r.chain {
		s.Delegation = append(s.Delegation, v.identities[id].Identity)
	}
	for _, reservation := range body.Reserve {
		s.Reserves = append(s.Reserves, reservationText(reservation))
	}
}

// summarizePolicy takes a nil publication for the default policy.
func (v *verifier) summarizePolicy(publish *record, policy *kind.PublishBody, digest nhi.Digest) {
	s := &v.summary
	s.Policy = Policy{Default: publish == nil, Digest: fmt.Sprintf("%x", digest)}
	if publish != nil {
		s.Policy.Act = v.act(publish)
	}
	source := policy.Soft
	if s.Allowed {
		source, s.Chains, s.Policy.Rules = policy.Hard, []Quorum{}, []Rule{}
	}
	texts := authz.PolicyTexts([]byte(source))
	for _, id := range v.file.Policies {
		s.Policy.Rules = append(s.Policy.Rules, Rule{ID: id, Text: texts[id]})
	}
}

// checkContent refuses leaves that no step needed, so that nothing unchecked travels in a valid file.
func (v *verifier) checkContent() (string, error) {
	for _, r := range v.records {
		if !r.used {
			return "", fmt.Errorf("%s is not part of request %d", r, v.file.Request)
		}
	}
	return "every leaf belongs to this request", nil
}

// conclude states what the evidence does and does not prove.
func (v *verifier) conclude() {
	r, s := v.report, &v.summary
	proves := func(text string) { r.Statement = append(r.Statement, text) }
	doesNotProve := func(text string) { r.NotProved = append(r.NotProved, text) }
	if s.BudgetRequest != "" {
		proves(fmt.Sprintf("the events above are in the log of tenant %s, and each vote cites this raise and list of approvers", r.Subject.Tenant))
		proves("the signers of the checkpoints vouch for the times, that each voter was a manager of the team or a tenant admin, and that passkeys were not revoked when they were used")
		doesNotProve("that the person asked: only the node that signed the request vouches for them, and their agents can use their login")
	} else if s.Allowed {
		proves(fmt.Sprintf("the events above are in the log of tenant %s, which recorded this action as allowed without approval", r.Subject.Tenant))
		proves("the signers of the checkpoints vouch for the times, that this policy was in force and its rules allowed the action, and that the keys were not revoked when they were used")
	} else {
		proves(fmt.Sprintf("the events above are in the log of tenant %s, and each vote cites this action, policy and list of approvers, or is a standing grant that matches", r.Subject.Tenant))
		proves("the signers of the checkpoints vouch for the times, that this policy was in force, and that keys, passkeys and group memberships were not revoked when they were used")
	}
	if s.Team != nil {
		doesNotProve("that the agent was in this team, or that the record was its latest: the signers of the checkpoints vouch only that its team asked each voter")
	}
	if v.file.AnyMember && s.Team == nil {
		doesNotProve("that members whom the request does not list could vote: the file says so, but no digest covers that")
	}
	if r.FeatureLevel >= level.Causes && len(s.Causes) == 0 && !s.Allowed && s.Owner == nil && s.BudgetRequest == "" {
		doesNotProve("that no voter suggested the action, started its job or created its agent: the ledger bars them, but a file can omit its list of them")
	}
	if slices.ContainsFunc(s.Causes, func(c Cause) bool { return c.Job != nil }) {
		doesNotProve("who started the CI job: a node matched the name in the job's JWT to a person")
	}
	if s.Owner != nil {
		doesNotProve("that a second person approved: the policy left the action to the agent's owner")
	}
	if s.DecidedBy == ByOwnerPrompt {
		doesNotProve("that the owner saw a prompt or agreed: the claim is the client's report, not a signature")
	}
	if slices.ContainsFunc(v.votes, func(one *vote) bool { return one.standing != nil && one.standing.Command != "" }) {
		doesNotProve("that the owner always allows each command of the call: only the signers of the checkpoints vouch for that")
	}
	if s.Action.ArgumentsMissing != "" {
		doesNotProve("what the arguments were: the request and any votes cite only their salted digest")
		if slices.ContainsFunc(v.votes, func(one *vote) bool { return one.standing != nil }) {
			doesNotProve("that the arguments met a standing grant's conditions: only the signers of the checkpoints vouch for that")
		}
	}
	if p := s.Proposal; p != nil && p.Exact {
		doesNotProve("that the model proposed these arguments: the gateway recorded the tool call's ID, and the agent cited it")
	} else if p != nil {
		doesNotProve("that this model call proposed the action: it only proposed some tool call earlier in the same conversation")
	}
	if s.WithToken {
		doesNotProve("that the agent itself signed: it presented a token, and only the node that signed for it vouches for that")
	}
	vouched := map[string]bool{}
	for _, record := range v.records {
		if _, assurance := record.actor(); assurance != 0 && assurance < kind.AssurancePasskey && record.Kind != kind.Enroll {
			vouched["who acted with the assurance "+assurance.String()+": only the node that signed the event vouches for the person"] = true
		}
		if record.fromProvider() {
			vouched["group memberships from an identity provider's claims: only the node that recorded the sign-in vouches for them"] = true
		}
		if record.Kind == ledgerbody.KindSent {
			vouched["that a notification was undeliverable: only the node that tried to send it vouches for that"] = true
		}
		if record.Kind == ledgerbody.KindPruned {
			vouched["why a step ended early: the event that caused it was pruned"] = true
		}
		if record.Kind == kind.Enroll {
			vouched["who holds a passkey: a node recorded the enrollment, for whoever had the invitation"] = true
		}
	}
	r.NotProved = append(r.NotProved, slices.Sorted(maps.Keys(vouched))...)
	if open := s.Root.NotProved(); open != "" {
		doesNotProve(open)
	}
	if n := len(s.Restores); n > 0 {
		doesNotProve("that the action did not run, or was not denied, in the part of the log that a restore lost after " + s.Restores[n-1].Cutoff)
	}
	if slices.ContainsFunc(v.records, func(r *record) bool { return r.MaskedArguments != nil || r.MaskedReason != nil }) {
		doesNotProve("the masked copies, or that masked arguments met a standing grant's conditions: the file withholds the originals, and anyone who holds it could change a copy")
	}
	if v.textsLost {
		doesNotProve("that the missing texts were lost: the file shows only a later restore, which loses them if it omits the keyring")
	}
	if len(s.Votes) > 0 {
		doesNotProve("what a voter's screen displayed: a vote cites the request by digest")
	}
	if s.BudgetRequest == "" && (s.Reason != nil || s.Memory != nil) {
		doesNotProve("that the agent's reason and references are true")
	}
	if s.Report != nil {
		doesNotProve("what the action did: the result is the agent's own report")
	} else if s.Claim == nil && s.BudgetRequest == "" {
		doesNotProve("that the action did not run: a file without a claim does not prove that none happened later")
	}
	doesNotProve("that no other vote, comment, withdrawal, report or restore exists, or anything after " + r.AsOf + " (use a completeness file)")
	if r.Test {
		doesNotProve("real time: this is a test ledger whose clock can be moved")
	}
}
