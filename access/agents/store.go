package agents

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/google/renameio/v2/maybe"
	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
)

// ErrNoProfile reports that a key directory does not hold the named agent.
var ErrNoProfile = errors.New("no local credentials")

var namePattern = regexp.MustCompile(`^[\pL\pN][\pL\pM\pN._-]*$`)

// CheckName returns an error unless name is safe as a file name and as part of an account path.
func CheckName(name string) error {
	if !namePattern.MatchString(name) || utf8.RuneCountInString(name) > 60 {
		return fmt.Errorf("invalid name %q: use up to 60 letters, digits, '.', '_' or '-', starting with a letter or digit", name)
	}
	if _, err := nhi.ParseID(name); err == nil {
		return fmt.Errorf("invalid name %q: it has the form of an id", name)
	}
	return nil
}

// Store is a tenant's key directory. An identity has NAME.key in it; an agent also has NAME.token
// and its Profile in NAME.json.
type Store struct{ Dir string }

// NewStore returns the store of a tenant below the directory root.
func NewStore(root string, tenant nhi.ID) Store { return Store{filepath.Join(root, tenant.String())} }

// Profile holds what an agent needs besides its key to sign events.
type Profile struct {
	Name    string     `json:"name"`
	ID      nhi.ID     `json:"id"`
	Account nhi.ID     `json:"account"`
	Link    nhi.LinkID `json:"link_id,omitzero"` // zero until creation has finished
	Parent  string     `json:"parent,omitempty"` // name of the delegating agent

	DataClass string `json:"data_class,omitempty"` // of the stored token; empty means restricted
	Handover  bool   `json:"handover,omitempty"`   // a change of owner has not finished
	NoToken   bool   `json:"no_token,omitempty"`   // its workloads exchange tokens, so renewals store none
	// Supervised is true if the stored delegation is. If it is false, the cluster still decides.
	Supervised bool `json:"supervised,omitempty"`

	remote  bool     // the store lacks the agent's key
	actions []string // of its next token, if not the default ones
}

// KeyFile returns the path of the signing key for a valid name.
func (s Store) KeyFile(name string) string { return filepath.Join(s.Dir, name+".key") }

// TokenFile returns the path of the API token for a valid name.
func (s Store) TokenFile(name string) string { return filepath.Join(s.Dir, name+".token") }

func (s Store) profileFile(name string) string { return filepath.Join(s.Dir, name+".json") }

// files returns the paths of an agent's files. The profile is last, so that an interrupted removal
// or move can be repeated.
func (s Store) files(name string) []string {
	return []string{s.TokenFile(name), mailboxKeyFile(s.KeyFile(name)), s.KeyFile(name), s.profileFile(name)}
}

// Load returns the profile of a fully created agent, given its name or ID.
func (s Store) Load(name string) (*Profile, error) {
	if id, err := nhi.ParseID(name); err == nil {
		if name = s.nameOf(id); name == "" {
			return nil, fmt.Errorf("agent %s: %w in %s", id, ErrNoProfile, s.Dir)
		}
	}
	p, err := s.read(name)
	if err == nil && p.Link.IsZero() {
		return nil, fmt.Errorf("agent %q: %w, because its creation did not finish", name, ErrNoProfile)
	}
	return p, err
}

// nameOf returns the name under which an agent is stored, or "".
func (s Store) nameOf(id nhi.ID) string {
	files, _ := os.ReadDir(s.Dir) // an unreadable directory holds no usable agent
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), ".json"); ok {
			if p, err := s.read(name); err == nil && p.ID == id {
				return name
			}
		}
	}
	return ""
}

func (s Store) read(name string) (*Profile, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	data, err := os.ReadFile(s.profileFile(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("agent %q: %w in %s", name, ErrNoProfile, s.Dir)
	}
	if err != nil {
		return nil, err
	}
	p := new(Profile)
	if json.Unmarshal(data, p) != nil || p.Name != name || p.ID.IsZero() || p.Account.IsZero() {
		return nil, fmt.Errorf("%s is not a valid profile of agent %q", s.profileFile(name), name)
	}
	return p, nil
}

func (s Store) save(p *Profile) error {
	data, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return maybe.WriteFile(s.profileFile(p.Name), append(data, '\n'), 0o600)
}

// Token returns the agent's current API token.
func (s Store) Token(name string) (string, error) {
	data, err := os.ReadFile(s.TokenFile(name))
	return strings.TrimSpace(string(data)), err
}

func (s Store) saveToken(name, token string) error {
	return maybe.WriteFile(s.TokenFile(name), []byte(token+"\n"), 0o600)
}

// Find returns the profile of the agent with an ID, or nil. Name is the agent's name in the ledger.
// Only if it is empty, because it was erased, does Find search the directory.
func (s Store) Find(id nhi.ID, name string) *Profile {
	if name == "" {
		name = s.nameOf(id)
	}
	if p, err := s.read(name); err == nil && p.ID == id {
		return p
	}
	return nil
}

// Remove deletes the files of a revoked agent, if the store has them. Name is as for [Store.Find].
func (s Store) Remove(id nhi.ID, name string) error {
	p := s.Find(id, name)
	if p == nil {
		return nil
	}
	for _, pending := range s.allPending() {
		if err := pending.removePending(p.Name); err != nil {
			return err
		}
	}
	for _, path := range s.files(p.Name) {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// lockAgent creates the directory and excludes other processes that work on an agent with the same or
// a similar name. It shares the lock that [Store.lock] takes exclusively.
func (s Store) lockAgent(name string) (unlock func(), err error) {
	dir := filepath.Join(s.Dir, ".locks")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	// Lock files cannot be deleted safely. A short hash bounds their number and keeps no erased name.
	var paths []string
	for _, key := range names.Skeletons(name) {
		sum := sha256.Sum256([]byte(key))
		paths = append(paths, filepath.Join(dir, hex.EncodeToString(sum[:2])[:3]))
	}
	slices.Sort(paths) // one order prevents deadlocks
	var held []*lockedfile.File
	unlock = func() {
		for _, f := range held {
			_ = f.Close() // nothing was written
		}
	}
	mode := os.O_RDONLY // shared
	for _, path := range slices.Insert(slices.Compact(paths), 0, filepath.Join(s.Dir, ".lock")) {
		f, err := lockedfile.OpenFile(path, mode|os.O_CREATE, 0o600)
		if err != nil {
			unlock()
			return nil, err
		}
		held, mode = append(held, f), os.O_RDWR
	}
	return unlock, nil
}

// lock creates the directory and excludes all other processes that write to it.
func (s Store) lock() (unlock func(), err error) {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, err
	}
	return lockedfile.MutexAt(filepath.Join(s.Dir, ".lock")).Lock()
}
