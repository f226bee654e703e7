package audit

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/nhi"
)

// value is decoded CBOR. Its methods return zero values for anything missing or of another type,
// because a refused event can have any body.
type value struct{ v any }

func decode(data []byte) value {
	var v any
	if cbor.Unmarshal(data, &v) != nil {
		return value{}
	}
	return value{v}
}

func (v value) at(keys ...uint64) value {
	for _, key := range keys {
		m, _ := v.v.(map[any]any)
		v = value{m[key]}
	}
	return v
}

func (v value) uint() uint64  { n, _ := v.v.(uint64); return n }
func (v value) bool() bool    { b, _ := v.v.(bool); return b }
func (v value) text() string  { s, _ := v.v.(string); return s }
func (v value) bytes() []byte { b, _ := v.v.([]byte); return b }

func (v value) id() (id nhi.ID) {
	if b := v.bytes(); len(b) == len(id) {
		copy(id[:], b)
	}
	return id
}

func (v value) items() []value {
	array, _ := v.v.([]any)
	out := make([]value, len(array))
	for i, item := range array {
		out[i] = value{item}
	}
	return out
}

// A format turns a body field into text, or into "" to leave it out.
type format func(value) string

func plain(v value) string {
	switch v := v.v.(type) {
	case string:
		return v
	case uint64:
		return strconv.FormatUint(v, 10)
	case bool:
		return strconv.FormatBool(v)
	case []byte:
		return hex.EncodeToString(v)
	}
	return ""
}

func identity(v value) string { return idText(v.id()) }
func rawText(v value) string  { return string(v.bytes()) }

// cedar puts policy text on one line.
func cedar(v value) string {
	return strings.Join(strings.FieldsFunc(v.text(), func(r rune) bool { return r <= ' ' }), " ")
}

// billionths formats an amount of a money meter.
func billionths(v value) string {
	if v.v == nil {
		return ""
	}
	return fmt.Sprintf("%d.%09d", v.uint()/1e9, v.uint()%1e9)
}

// enum names the numbers from 1.
func enum(names ...string) format {
	return func(v value) string {
		if n := v.uint(); n >= 1 && n <= uint64(len(names)) && names[n-1] != "" {
			return names[n-1]
		}
		return plain(v)
	}
}

func each(f format) format {
	return func(v value) string {
		var parts []string
		for _, item := range v.items() {
			parts = append(parts, f(item))
		}
		return strings.Join(parts, ", ")
	}
}

// member formats the fields of a map, which has them under the keys from 1.
func member(formats ...format) format {
	return func(v value) string {
		var parts []string
		for i, f := range formats {
			if f == nil {
				continue
			}
			if s := f(v.at(uint64(i + 1))); s != "" {
				parts = append(parts, s)
			}
		}
		return strings.Join(parts, " ")
	}
}

// or formats a field that has a meaning when it is absent.
func or(f format, absent string) format {
	return func(v value) string { return cmp.Or(f(v), absent) }
}

// labeled puts a label before a field that is present.
func labeled(label string, f format) format {
	return func(v value) string {
		if s := f(v); s != "" {
			return label + " " + s
		}
		return ""
	}
}

// group puts parentheses around a nested list or map.
func group(f format) format {
	return func(v value) string {
		if s := f(v); s != "" {
			return "(" + s + ")"
		}
		return ""
	}
}

// at formats one field of a map.
func at(key uint64, f format) format { return func(v value) string { return f(v.at(key)) } }

// encoded formats CBOR that is stored in a byte string.
func encoded(f format) format { return func(v value) string { return f(decode(v.bytes())) } }

func nonzero(f func(n int64) string) format {
	return func(v value) string {
		if n := int64(v.uint()); n > 0 {
			return f(n)
		}
		return ""
	}
}

var (
	instant   = nonzero(func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339) })
	instantMS = nonzero(func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) })
	duration  = nonzero(func(ns int64) string { return time.Duration(ns).String() })
)

// amounts formats a map of meters and amounts.
func amounts(v value) string {
	m, _ := v.v.(map[any]any)
	var parts []string
	for meter, n := range m {
		parts = append(parts, plain(value{meter})+"="+plain(value{n}))
	}
	slices.Sort(parts)
	return strings.Join(parts, " ")
}

// roleList formats roles, which are stored as a byte string with one byte each.
func roleList(v value) string { return joinRoles(v, role) }

func joinRoles(v value, name format) string {
	var parts []string
	for _, n := range v.bytes() {
		parts = append(parts, name(value{uint64(n)}))
	}
	return strings.Join(parts, ", ")
}

func rulesFields(roles format) []field {
	return []field{
		{"rules", 1, each(group(member(plain, labeled("account", identity), labeled("scope", each(plain)), labeled("roles", roles), labeled("data class", plain))))},
		{"budgets", 3, each(group(member(plain, labeled("per", period), labeled("last", plain), labeled("limit", billionths), labeled("for", plain))))},
		{"gateway", 2, plain},
	}
}

func roleSetFields(roles format) []field {
	return []field{identityField, {"roles", 2, or(roles, "none")}}
}

func readTokenFields(roles format) []field {
	return []field{{"roles", 3, or(roles, "unrestricted read access")}, {"expires", 2, or(instant, "never")}, tokenField}
}

// finding says where to read the review of a request. The log has only the digest of its text.
func finding(request value) string {
	return fmt.Sprintf("not in the log and may be adverse, see `creto approval evidence %d`", request.uint())
}

type field struct {
	label  string
	key    uint64
	format format
}

var (
	choice = enum("approve", "deny", "abstain", "edit", "respond", "break-glass", "withdraw")
	role   = enum("operator", "security", "tenant-admin", "billing", "developer", "approver", "auditor", "", "", "", "", "agent", "inference", "registrar", "member",
		"finance", "investigator")
	class = enum("usage", "approvals", "activity")

	period = enum("hour", "day", "week", "month", "total", "hours", "days")

	scope = group(member(each(plain), labeled("on", plain), labeled("at most", amounts)))
	step  = group(member(labeled("approvers", each(identity)), labeled("approvals", plain), labeled("denials", plain),
		labeled("timeout", duration), labeled("groups", each(plain))))
	chain = member(plain, each(step), nil, labeled("hold", duration),
		labeled("assurance", enum("webhook", "email", "slack", "session", "passkey", "key")), nil,
		labeled("break-glass", group(each(identity))), labeled("standing grants up to", duration))

	accountField  = field{"account", 1, identity}
	tokenField    = field{"token digest", 1, plain}
	nameField     = field{"name", 1, plain}
	bookFields    = []field{{"price book", 2, plain}, {"currency", 3, plain}, {"effective", 4, instant}}
	requestField  = field{"request", 1, plain}
	sandboxField  = field{"sandbox", 1, plain}
	identityField = field{"identity", 1, identity}
	statusFields  = []field{identityField, {"reason", 2, plain}}
	callFields    = []field{{"call", 1, plain}, {"cost", 4, billionths}, {"unresolved", 8, plain}, {"reason", 9, plain}}
)

// requestedFields lists what a refused event asked for. Its leaf has no amounts.
var requestedFields = map[string][]field{
	"usage":             {{"requested", 1, amounts}},
	"usage.external":    {{"requested", 2, amounts}},
	"usage.import":      {{"requested", 3, amounts}},
	"quota.reserve":     {{"meter", 1, plain}, {"requested", 2, plain}},
	"quota.settle":      {{"lease", 1, plain}, {"requested", 2, plain}},
	"inference.reserve": {{"requested", 11, amounts}},
	"approval.request":  {{"requested", 4, each(member(plain, plain))}},
}

// erasableFields replace the fields of a request whose arguments are not in the log.
var erasableFields = []field{{"action", 1, member(plain, plain)}, {"digest of erasable arguments", 1, at(actionArguments, plain)}}

// alwaysFields replace the fields of a standing grant that is an owner's confirmation in advance.
var alwaysFields = []field{{"always for the agents of", 1, identity}, {"operation", 2, plain}, {"command", standingCommand, plain}}

var linkFields = []field{
	{"from", 1, encoded(at(linkIssuer, identity))}, {"to", 1, encoded(at(linkSubject, identity))},
	{"expires", 1, encoded(at(13, instantMS))}, {"may delegate", 1, encoded(at(18, plain))},
	{"budgets", 1, encoded(at(15, each(member(plain, nil, plain, labeled("per", period)))))},
	{"oversight", 1, encoded(at(17, each(plain)))}, {"scopes", 1, encoded(at(14, each(scope)))},
}

// detailFields lists the body fields that the details column shows (docs/formats.md, section 11).
var detailFields = map[string][]field{
	"identity.register":         {identityField, {"type", 2, enum("human", "agent", "service", "node", "authority", "admin")}},
	"identity.rotate":           {identityField},
	"identity.suspend":          statusFields,
	"identity.resume":           statusFields,
	"identity.revoke":           statusFields,
	"identity.join":             {identityField, {"other", 2, identity}, {"different people", 3, plain}},
	"system.identity.suspended": statusFields,
	"system.identity.resumed":   statusFields,
	"system.identity.revoked":   statusFields,
	"identity.erase":            {{"entry", 1, plain}},
	"identity.confirm":          {identityField},
	"delegation.register":       linkFields,
	"delegation.assign":         linkFields,

	"access.rules":  rulesFields(roleList),
	"access.person": {identityField, {"rule", 3, or(plain, "none")}, {"groups", 4, each(plain)}},
	"access.agent":  {{"owner", 1, identity}, {"agent", 2, identity}},
	"access.token":  {{"person", 1, identity}, {"for", 2, identity}, {"provider", 4, plain}, {"device code", 5, plain}, {"refresh", 6, plain}},
	"admin.tenant.member_default": {
		{"enabled", 1, plain},
	},

	"access.group_roles": {{"groups", 1, or(each(group(member(plain, labeled("roles", roleList)))), "none")}},
	"access.role_token":  {{"person", 1, identity}, {"roles", 3, roleList}},

	"access.profile":     {identityField},
	"access.scim_user":   {identityField, {"active", 4, or(plain, "false")}, {"created", 5, plain}, {"deleted", 6, plain}},
	"access.scim_link":   {identityField},
	"access.scim_group":  {{"name", 2, plain}, {"external ID", 3, plain}, {"deleted", 4, plain}},
	"access.scim_member": {identityField, {"rule", 5, or(plain, "none")}, {"groups", 6, each(plain)}},

	"access.accept_agent": {{"person", 1, identity}, {"agent", 2, identity}, {"withdrawn", 3, plain}},

	"access.connect":    {identityField, {"server", 2, plain}},
	"access.disconnect": {identityField, {"server", 2, plain}},

	"workload.bind": {
		nameField, {"agent", 3, identity}, {"kinds", 6, each(plain)},
		{"issuer", 2, member(plain, labeled("audience", plain), labeled("subject", plain), labeled("claims", each(member(plain, plain))))},
	},
	"workload.unbind":         {nameField},
	"workload.exchange":       {nameField},
	"admin.tenant.delegate":   {{"delegated", 1, plain}},
	"delegation.guard":        {{"guard", 1, cedar}},
	"token.revoke":            {tokenField, {"valid until", 2, instant}},
	"admin.read_token.remove": {tokenField},
	"admin.min_suite":         {{"class", 1, plain}, {"suite", 2, plain}},
	"approver.passkey.revoke": {identityField, {"enrollment", 2, plain}},
	"delegation.revoke":       {{"delegation", 1, plain}},
	"token.create":            {{"for", 2, identity}, {"expires", 6, or(instant, "never")}, tokenField, {"kinds", 5, each(plain)}},
	"admin.role.set":          roleSetFields(roleList),
	"admin.read_token.add":    readTokenFields(roleList),
	"admin.tenant.strict":     {{"strict", 1, plain}},
	"admin.retention.set":     {{"days", 1, each(member(class, plain))}},
	"admin.hold.set":          {{"hold", 1, identity}, {"reason", 3, plain}},
	"admin.hold.release":      {{"hold", 1, identity}},
	"admin.erase.subject":     {{"subject", 1, identity}},
	"approver.set":            {identityField, {"groups", 2, each(plain)}},
	"approver.invite":         {identityField},
	"approver.enroll":         {identityField},
	"approver.session":        {identityField, {"method", 4, plain}},
	"approver.away":           {identityField, {"until", 2, instant}, {"substitute", 3, identity}},
	"policy.publish":          {{"chains", 3, encoded(each(chain))}, {"hard", 1, cedar}, {"soft", 2, cedar}},
	"approval.request":        {{"action", 1, member(plain, plain, rawText)}},
	"budget.request":          {{"raise", 3, member(identity, plain, labeled("per", plain), labeled("by", plain), labeled("until", instant))}},
	"team.managers":           {accountField, {"managers", 2, or(each(identity), "none")}},
	"team.set":                {accountField, {"supervision", 2, plain}, {"approver groups", 3, each(plain)}, {"approvers", 4, each(identity)}},
	"system.approval.closed":  {requestField, {"state", 3, enum("", "", "", "", "replaced", "", "", "raised", "failed")}},
	"approval.vote":           {requestField, {"choice", 2, choice}},
	"approval.decide":         {{"choice", 2, choice}, {"request", 1, each(member(plain))}},
	"approval.withdraw":       {requestField},
	"approval.cancel":         {requestField},
	"approval.claim":          {requestField},
	"approval.comment":        {requestField},
	"approval.review":         {requestField, {"finding", 1, finding}},
	"approval.report":         {requestField, {"result", 3, enum("executed", "failed")}},
	"approval.standing":       {{"agent", 1, identity}, {"operation", 2, plain}, {"resource", 3, plain}, {"uses", 6, plain}},
	"oversight.stop":          {{"agent", 1, identity}, {"cleared", 2, plain}},
	"inference.reserve":       {{"model", 4, plain}, {"deployment", 1, plain}, {"region", 5, plain}, {"maximum cost", 10, billionths}, {"currency", 9, plain}},
	"inference.settle":        callFields,
	"inference.resolve":       callFields,
	"usage.reverse":           {{"entry", 1, plain}, {"reason", 2, plain}},
	"quota.set": {accountField, {"meter", 2, plain}, {"limit", 4, plain}, {"period", 3, period}, {"period length", 9, plain},
		{"mode", 5, enum("block", "overage", "notify", "observe", "throttle", "removed")}, {"until", 8, instant}, {"reason", 14, plain}},
	"quota.account":           {accountField, {"parent", 2, identity}},
	"quota.account.move":      {accountField, {"parent", 2, identity}},
	"quota.account.close":     {accountField, {"reopened", 2, plain}},
	"quota.grant":             {accountField, {"meter", 2, plain}, {"amount", 4, plain}, {"expires", 5, instant}, {"revokes entry", 8, plain}, {"reason", 7, plain}},
	"quota.share":             {accountField, {"meter", 2, plain}, {"child", 4, identity}, {"amount", 5, or(plain, "none")}, {"reason", 6, plain}},
	"quota.raise":             {accountField, {"meter", 2, plain}, {"by", 4, plain}, {"until", 5, instant}, {"reason", 6, plain}},
	"meter.define":            {nameField, {"version", 2, plain}, {"unit", 3, plain}},
	"meter.retire":            {nameField, {"version", 2, plain}},
	"plan.set":                {nameField, {"version", 2, plain}, {"currency", 3, plain}, {"fees in the smallest unit", 6, each(member(plain, plain))}},
	"stripe.set":              {{"meters", 1, each(member(plain, plain))}, {"entitlements", 2, each(member(plain, plain, period, plain))}},
	"channel.set":             {nameField, {"type", 2, plain}},
	"channel.remove":          {nameField},
	"sandbox.template":        {nameField, {"image", 2, plain}, {"digest", 3, plain}},
	"sandbox.template.remove": {nameField},
	"book.propose":            bookFields,
	"book.activate":           bookFields,
	"invoice.issue":           {{"customer", 2, identity}, {"total in the smallest unit", 9, plain}, {"currency", 8, plain}},
	"invoice.collect":         {{"invoice", 1, plain}},
	"stripe.payment":          {{"invoice", 1, plain}, {"payment", 4, member(plain, plain, plain)}},
	"invoice.void":            {{"invoice", 1, plain}, {"reason", 2, plain}},
	"invoice.credit":          {{"invoice", 1, plain}, {"amount in the smallest unit", 2, plain}, {"reason", 3, plain}},
	"sandbox.create":          {{"template", 1, plain}, {"network", 7, plain}},
	"sandbox.bind":            {sandboxField},
	"sandbox.extend":          {sandboxField},
	"sandbox.kill":            {sandboxField},
	"sandbox.sample":          {sandboxField, {"end", 7, plain}, {"unlisted denials", 6, plain}, {"egress", 5, each(member(plain, plain, plain, plain, nil, plain))}},
	"sandbox.token":           {sandboxField},
	"system.sandbox.gap":      {sandboxField, {"samples", 3, plain}},
	"mailbox.keys":            {{"generation", 1, plain}},
	"message.open":            {{"recipient", 1, identity}},
	"message.send":            {{"recipient", 1, identity}, {"session", 2, plain}},
	"message.ack":             {{"read", 1, each(plain)}, {"unreadable", 2, each(plain)}},
	"message.close":           {{"session", 1, plain}},
	"system.message.expired":  {{"message", 1, plain}, {"recipient", 2, identity}},
	"system.void":             {{"entry", 1, plain}},
	"system.erased":           {{"erasure", 1, plain}, {"entries", 2, plain}},
	"system.pruned":           {{"class", 1, class}, {"from entry", 2, plain}, {"to entry", 3, plain}, {"entries", 4, plain}},

	"system.inference.resolved": callFields,
	"system.approval.granted":   {requestField, {"approvals", 12, each(plain)}, {"break-glass", 13, plain}},
	"system.approval.denied":    {requestField},
	"system.approval.escalated": {requestField},
	"system.approval.expired":   {requestField},
	"system.approval.lapsed":    {requestField},
	"system.approval.unknown":   {requestField},
}
