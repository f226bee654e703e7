package workload

import (
	"errors"
	"fmt"
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// MaxMappedUsers is the most entries of a workload's map of CI users.
const MaxMappedUsers = 1000

// UserClaims name who started a job at GitHub, Gitea and Forgejo, and at GitLab.
var UserClaims = []string{"actor", "user_login"}

// StartersBody says how to identify who started a workload's jobs. The authority or a tenant admin
// signs it. It outlasts the binding, so that replacing one never leaves a job without it.
type StartersBody struct {
	Name string `cbor:"1,keyasint"` // of the binding, which need not exist yet
	// Required keeps a job from asking a second person if its starter matches nobody. From level 9,
	// that also holds for a workload without settings.
	Required bool `cbor:"2,keyasint,omitzero"`
	// Claims are those of which the first present one names the starter. Without them UserClaims apply,
	// and a JWT that has none of those, such as a pod's, has no starter.
	Claims []string `cbor:"3,keyasint,omitempty"`
	// Users is an addendum with a JSON array of CI users, each of whom is the person at the same
	// position in People.
	Users  nhi.Digest `cbor:"4,keyasint,omitzero"`
	People []nhi.ID   `cbor:"5,keyasint,omitempty"`
}

// Encode returns the canonical body.
func (b *StartersBody) Encode() ([]byte, error) { return encode(b) }

func (b *StartersBody) check() error {
	errs := []error{checkName(b.Name)}
	for _, claim := range b.Claims {
		errs = append(errs, checkText("name of the starter's claim", claim))
	}
	if len(b.Claims) > MaxClaims || len(b.People) > MaxMappedUsers || (len(b.People) == 0) != (b.Users == nhi.Digest{}) {
		errs = append(errs, fmt.Errorf("name at most %d claims, and map at most %d CI users", MaxClaims, MaxMappedUsers))
	}
	return errors.Join(errs...)
}

// Starters is the stored StartersBody of a workload.
type Starters struct {
	Body  StartersBody `cbor:"1,keyasint"`
	Index uint64       `cbor:"2,keyasint"` // of its event; 0 if there was none
}

// GetStarters returns the settings of a workload, which are empty at first.
func GetStarters(v ledger.View, name string) *Starters {
	s, _ := getRow[Starters](v, hashedKey(prefixStarters, name))
	return s
}

// LastUnidentifiedJob returns the index of a workload's last job whose starter matched nobody, or 0.
func LastUnidentifiedJob(v ledger.View, name string) uint64 {
	index, _ := getRow[uint64](v, hashedKey(prefixUnidentified, name))
	return *index
}

func setStarters(v ledger.View, ev *ledger.Event, b *StartersBody) ledger.Decision {
	if len(b.People) > 0 && !slices.Contains(ev.Addenda, b.Users) {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	writes := []ledger.Write{set(hashedKey(prefixStarters, b.Name), canon.MustMarshal(Starters{*b, v.NextIndex()}))}
	for _, person := range b.People {
		writes = append(writes, people.NotePersonalData(v, person))
	}
	return ledger.Decision{Writes: writes}
}

// requireStarter adds to the decision about a new binding. Under the rule of two admins, one admin could
// otherwise drop a workload's need for a known starter, by binding its jobs under another name.
func requireStarter(v ledger.View, ev *ledger.Event, name string, d ledger.Decision) ledger.Decision {
	if !d.Outcome.Accepted() || !ledger.TwoAdmins(v) || ledger.ByTwoAdmins(v, ev) || ev.Signer.Type == registry.Authority {
		return d
	}
	if _, exists := Get(v, name); !exists && GetStarters(v, name).Index == 0 {
		row := Starters{StartersBody{Name: name, Required: true}, v.NextIndex()}
		d.Writes = append(d.Writes, set(hashedKey(prefixStarters, name), canon.MustMarshal(row)))
	}
	return d
}

// jobBody gives access.JobBody its check.
type jobBody access.JobBody

func (b *jobBody) check() error {
	if len(b.Starters) > access.MaxStarters || slices.Contains(b.Starters, nhi.ID{}) {
		return fmt.Errorf("a job has at most %d starters", access.MaxStarters)
	}
	return checkName(b.Name)
}

// recordJob adds a job's starters to the provenance of its token, once.
func recordJob(v ledger.View, ev *ledger.Event, b *jobBody) ledger.Decision {
	identities := ledger.RegistryView(v)
	token, err := registry.ResolveToken(identities, b.Token, v.NextIndex())
	p := registry.TokenProvenance(identities, b.Token)
	if err != nil || !token.Short || token.Agent != b.Agent || p.Job != 0 || !slices.Contains(ev.Addenda, b.Claims) {
		return ledger.Decision{Outcome: verify.OutcomeInvalid}
	}
	p.Job = v.NextIndex()
	p.Starters = b.Starters
	settings := GetStarters(v, b.Name)
	p.NeedsStarter = settings.Body.Required || settings.Index == 0 && v.Active() >= level.KnownStarters
	writes := ledger.RegistryWrites(registry.SetTokenProvenance(b.Token, p)...)
	for _, subject := range append([]nhi.ID{b.Agent}, b.Starters...) { // erasing any of them erases the claims
		writes = append(writes, people.NotePersonalData(v, subject))
	}
	if len(b.Starters) == 0 {
		writes = append(writes, set(hashedKey(prefixUnidentified, b.Name), canon.MustMarshal(p.Job)))
	}
	return ledger.Decision{Writes: writes}
}
