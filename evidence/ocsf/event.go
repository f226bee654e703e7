// Package ocsf converts log entries to Open Cybersecurity Schema Framework events and delivers
// them, resumably, to a file or to syslog over TLS.
package ocsf

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/creto-systems/creto/evidence/timeline/fields"
	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// Version is the version of the schema that events follow.
const Version = "1.8.0"

const product = "Creto"

// Entry is a log entry to convert.
type Entry struct {
	Tenant  nhi.ID // zero for the system log
	Leaf    []byte
	Payload []byte // empty if it was pruned or may not be read
	Suspect bool   // signed during a known compromise of the key
	Detail  []byte // of the outcome; empty like Payload
	// Addenda, if set, supply the erasable arguments of a request as its action's parameters.
	Addenda []nhi.Addendum
	// Masked has, by digest, the copies of addenda that have credentials.
	Masked map[nhi.Digest][]byte
	// BodyType is the Go type of the kind's body. If it is nil, the body is left out.
	BodyType reflect.Type
	// View is Creto's own view of the entry. It must be a JSON object with the key "index".
	View any
}

// Event is an OCSF event. JSON names are a contract.
type Event struct {
	ActivityID   int    `json:"activity_id"` // first, see linePrefix
	ActivityName string `json:"activity_name"`
	CategoryUID  int    `json:"category_uid"`
	CategoryName string `json:"category_name"`
	ClassUID     int    `json:"class_uid"`
	ClassName    string `json:"class_name"`
	TypeUID      int    `json:"type_uid"`
	TypeName     string `json:"type_name"`
	Time         int64  `json:"time"` // Unix milliseconds
	SeverityID   int    `json:"severity_id"`
	Severity     string `json:"severity"`
	StatusID     int    `json:"status_id"`
	Status       string `json:"status"`
	StatusCode   string `json:"status_code"`
	Message      string `json:"message"`

	Metadata    metadata `json:"metadata"`
	Actor       actor    `json:"actor"`
	API         *api     `json:"api,omitempty"`
	SrcEndpoint *entity  `json:"src_endpoint,omitempty"`
	User        *entity  `json:"user,omitempty"`
	Privileges  []string `json:"privileges,omitzero"`
	Unmapped    unmapped `json:"unmapped"`

	index uint64
	at    time.Time
	// second is the entry's other event, if it has two.
	second *Event
}

// all returns the events of an entry.
func (e *Event) all() []*Event {
	if e.second == nil {
		return []*Event{e}
	}
	return []*Event{e, e.second}
}

type metadata struct {
	UID     string `json:"uid"`
	Version string `json:"version"`
	Product struct {
		Name       string `json:"name"`
		VendorName string `json:"vendor_name"`
	} `json:"product"`
	LogName         string  `json:"log_name"`
	TenantUID       string  `json:"tenant_uid,omitempty"`
	CorrelationUID  string  `json:"correlation_uid,omitempty"`
	EventCode       string  `json:"event_code"`
	Sequence        *uint64 `json:"sequence,omitempty"`
	IsTruncated     bool    `json:"is_truncated,omitempty"`
	UntruncatedSize int     `json:"untruncated_size,omitempty"`
}

type entity struct {
	UID  string `json:"uid,omitempty"`
	Name string `json:"name,omitempty"`
}

type actor struct {
	User    *entity `json:"user,omitempty"`
	Session *entity `json:"session,omitempty"`
	AppName string  `json:"app_name,omitempty"`
}

type api struct {
	Operation string  `json:"operation"`
	Request   *entity `json:"request,omitempty"`
}

type unmapped struct {
	Entry  any    `json:"entry"`
	Body   object `json:"body,omitempty"`
	Detail object `json:"detail,omitempty"`
}

// An enum is a value of an OCSF enumeration, with its caption.
type enum struct {
	id   int
	name string
}

type class struct{ category, class enum }

var (
	apiActivity   = class{enum{6, "Application Activity"}, enum{6003, "API Activity"}}
	accountChange = class{enum{3, "Identity & Access Management"}, enum{3001, "Account Change"}}
	userAccess    = class{accountChange.category, enum{3005, "User Access Management"}}

	create, update, remove = enum{1, "Create"}, enum{3, "Update"}, enum{4, "Delete"}

	// apiActivities classifies a kind by its last part.
	apiActivities = map[string]enum{
		"add": create, "create": create, "register": create, "request": create, "reserve": create, "publish": create,
		"set": update, "rotate": update, "extend": update, "move": update, "raise": update, "suspend": update, "resume": update,
		"remove": remove, "revoke": remove, "cancel": remove, "kill": remove, "erase": remove,
	}
	accountActivities = map[string]enum{
		registry.KindRegister: create,
		registry.KindResume:   {2, "Enable"},
		registry.KindRotate:   {otherID, "Rotate Key"},
		registry.KindSuspend:  {5, "Disable"},
		registry.KindRevoke:   {6, "Delete"},

		registry.KindResumed:   {2, "Enable"},
		registry.KindSuspended: {5, "Disable"},
		registry.KindRevoked:   {6, "Delete"},
	}

	informational, low, medium, high = enum{1, "Informational"}, enum{2, "Low"}, enum{3, "Medium"}, enum{4, "High"}
)

// otherID is the ID of an activity that the schema does not list. The event names it.
const otherID = 99

// LogName identifies a log in events and cursors.
func LogName(tenant nhi.ID) string {
	if tenant.IsZero() {
		return "system"
	}
	return tenant.String()
}

// New converts an entry. The uid is the leaf hash, so it is the same each time an event is sent.
func New(in Entry) (*Event, error) {
	leaf, err := verify.DecodeLeaf(in.Leaf)
	if err != nil {
		return nil, err
	}
	hash, at := verify.LeafHash(in.Leaf), time.Unix(0, leaf.Time).UTC()
	e := &Event{
		Time: at.UnixMilli(), StatusID: 1, Status: "Success", StatusCode: leaf.Outcome.Code.String(),
		Metadata: metadata{UID: hex.EncodeToString(hash[:]), Version: Version, LogName: LogName(in.Tenant), EventCode: leaf.Kind},
		Actor:    actor{AppName: product},
		Unmapped: unmapped{Entry: in.View},
		index:    leaf.Index, at: at,
	}
	e.Metadata.Product.Name, e.Metadata.Product.VendorName = product, product
	if !in.Tenant.IsZero() {
		e.Metadata.TenantUID = in.Tenant.String()
	}
	if leaf.Index <= math.MaxInt32 { // consumers store OCSF's integer type in 32 bits
		e.Metadata.Sequence = &leaf.Index
	}
	if !leaf.Outcome.Code.Accepted() {
		e.StatusID, e.Status = 2, "Failure"
	}
	if !leaf.Agent.IsZero() {
		e.Actor = actor{User: &entity{UID: leaf.Agent.String()}}
		if leaf.Link != (nhi.LinkID{}) {
			e.Actor.Session = &entity{UID: hex.EncodeToString(leaf.Link[:])}
		}
	}
	body := in.Payload // of a system entry
	if signed, err := nhi.DecodeEvent(in.Payload); err == nil {
		body = signed.Body
	}
	e.Unmapped.Body, _ = fields.Decode(body, in.BodyType).(object)
	e.Unmapped.Detail, _ = fields.Detail(leaf, in.BodyType, in.Detail).(object)
	e.Message = messageOf(leaf, e.Unmapped.Body, e.Unmapped.Detail)
	for digest, masked := range in.Masked {
		addParameters(e.Unmapped.Body, digest, masked)
	}
	for _, a := range in.Addenda {
		addParameters(e.Unmapped.Body, nhi.AddendumDigest(a), a.Data)
	}
	var assigned []roles.Role
	if set := new(ledger.RoleSetBody); leaf.Kind == ledger.KindRoleSet && canon.Unmarshal(body, set) == nil {
		var activity enum
		activity, assigned = e.classifyRoles(set.Roles, leaf.Outcome.Code.Accepted(), in.Detail)
		e.User = &entity{UID: set.ID.String()}
		e.setType(userAccess, activity)
	} else {
		e.setType(e.classify(leaf, body))
	}
	// A node signs for a person who acts in the console or a channel. Only an accepted event proves it.
	if human, ok := lookup(e.Unmapped.Body, "by.human").(string); ok && leaf.Outcome.Code.Accepted() && lookup(e.Unmapped.Body, "by.assurance") != oversight.Assurance(0).String() {
		e.Actor = actor{User: &entity{UID: human}}
	}
	if human, ok := e.Unmapped.Body["human"].(string); ok && leaf.Outcome.Code.Accepted() && (leaf.Kind == oversight.BudgetRequest || leaf.Kind == "sandbox.stop") {
		e.Actor = actor{User: &entity{UID: human}}
	}
	severity := severityOf(leaf, e.Unmapped.Body, in.Suspect)
	if !in.Suspect && kinds.RefusedSpare(leaf, body) {
		severity, e.Message = informational, e.Message+"; a spare reservation, no call was refused"
	}
	e.SeverityID, e.Severity = severity.id, severity.name
	if len(assigned) > 0 {
		e.addAssignment(assigned)
	}
	return e, nil
}

// addParameters gives an erasable action the parameters that a plain one would have. It leaves out
// arguments that exceed the limits of plain parameters.
func addParameters(body object, digest nhi.Digest, arguments []byte) {
	if action, _ := body["action"].(object); action["arguments"] == hex.EncodeToString(digest[:]) {
		if plain, err := oversight.PlainParameters(arguments); err == nil {
			action["parameters"] = json.RawMessage(plain)
		}
	}
}

func (e *Event) setType(c class, activity enum) {
	e.CategoryUID, e.CategoryName, e.ClassUID, e.ClassName = c.category.id, c.category.name, c.class.id, c.class.name
	e.ActivityID, e.ActivityName = activity.id, activity.name
	e.TypeUID, e.TypeName = c.class.id*100+activity.id, c.class.name+": "+activity.name
	if activity.id == otherID {
		e.TypeName = c.class.name + ": Other"
	}
}

// classify chooses the class and sets the attributes that it requires. The identity classes need
// the affected identity, so an entry without a readable body is an API Activity.
func (e *Event) classify(leaf *verify.Leaf, body []byte) (class, enum) {
	if subject, ok := subjectOf(leaf.Kind, body); ok {
		e.User = &entity{UID: subject.String()}
		if leaf.Kind == registry.KindRevoke && e.Unmapped.Body["key"] != nil {
			return accountChange, enum{otherID, "Revoke Key"} // the identity remains
		}
		return accountChange, accountActivities[leaf.Kind]
	}
	// The log has no network addresses, so the source is the signer.
	e.API, e.SrcEndpoint = &api{Operation: leaf.Kind}, e.Actor.User
	if e.SrcEndpoint == nil {
		e.SrcEndpoint = &entity{Name: product}
	}
	if leaf.ID != [16]byte{} {
		e.API.Request = &entity{UID: hex.EncodeToString(leaf.ID[:])}
	}
	if activity, ok := apiActivities[leaf.Kind[strings.LastIndex(leaf.Kind, ".")+1:]]; ok {
		return apiActivity, activity
	}
	return apiActivity, enum{otherID, leaf.Kind}
}

// subjectOf returns the identity that an identity event changes.
func subjectOf(kind string, body []byte) (nhi.ID, bool) {
	switch kind {
	case registry.KindRegister:
		var b registry.RegisterBody
		err := canon.Unmarshal(body, &b)
		return b.ID, err == nil
	case registry.KindRotate:
		var b registry.RotateBody
		err := canon.Unmarshal(body, &b)
		return b.ID, err == nil
	case registry.KindSuspend, registry.KindResume, registry.KindRevoke, registry.KindSuspended, registry.KindResumed, registry.KindRevoked:
		var b registry.StatusBody
		err := canon.Unmarshal(body, &b)
		return b.ID, err == nil
	}
	return nhi.ID{}, false
}

func severityOf(leaf *verify.Leaf, body object, suspect bool) enum {
	switch leaf.Kind {
	case ledger.KindVoid, ledger.KindDiverged, ledger.KindTimeTaint, ledger.KindRestored, ledger.KindRecovered, ledger.KindTenantRestored,
		ledger.KindSkipped, ledger.KindSkippedSigned, oversight.Stop:
		return high
	}
	switch {
	case body["choice"] == oversight.BreakGlass.String(), leaf.Kind == oversight.Granted && body["break_glass"] == true:
		return high
	case suspect, leaf.Outcome.Code == verify.OutcomeAcceptedFlagged:
		return medium
	case !leaf.Outcome.Code.Accepted(), body["choice"] == oversight.Deny.String(), leaf.Kind == oversight.Denied:
		return low
	}
	return informational
}

// encode returns the event as one line of printable ASCII, so that no text in it can be taken for
// a line break, a terminal control or another encoding. If limit is positive and the event is
// longer, the body and the detail are left out.
func (e *Event) encode(limit int) ([]byte, error) {
	raw, err := json.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("encode event %d: %w", e.index, err)
	}
	out := make([]byte, 0, len(raw))
	for _, r := range string(raw) {
		if r < 0x7f { // encoding/json has escaped the control characters
			out = append(out, byte(r))
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			out = fmt.Appendf(out, `\u%04x`, unit)
		}
	}
	if limit <= 0 || len(out) <= limit {
		return out, nil
	}
	short := *e
	short.Unmapped = unmapped{Entry: e.Unmapped.Entry}
	short.Metadata.IsTruncated, short.Metadata.UntruncatedSize = true, (len(out)+1023)/1024
	return short.encode(0)
}

type object = map[string]any
