// Package hosts observes the machines of a cluster, decides what each needs, and has a driver for each
// way to change them: printed commands, ssh and Kubernetes.
package hosts

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/consent"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

// ErrNotRunning means that no node answers.
var ErrNotRunning = errors.New("no node answers, so the cluster was not changed")

// ErrDown means that a host does not answer, or that it cannot serve calls.
var ErrDown = errors.New("a host is down")

// Config holds the inputs of Open.
type Config struct {
	File     *spec.File
	Recovery *recovery.File // can be opened or created later
	Dir      string         // for the nodes' directories on this machine
	Limits   []byte         // LiteLLM's price list, or nil
	SSH      bool
	Package  string // a deb or rpm file; needs SSH

	Log, Print func(format string, args ...any)
	Quote      func(string) string
}

// Set is the hosts of one file. A host is an index of File.Hosts.
type Set struct {
	Config
	Driver Driver
	Probes []Probe // by host, as of the last Observe
	// Known says which settings the nodes had in earlier runs. It can be nil.
	Known Fingerprints

	dirs    nodeDirs
	lasting map[string]bool // gateway faults that have outlasted a wait
}

// A Driver gives the hosts what they need. It either plans and makes a change, or plans none and
// prints the commands for it.
type Driver interface {
	// Connect makes the nodes reachable, and observes them.
	Connect(ctx context.Context)
	// Address returns where this machine reaches a node's gRPC address.
	Address(addr string) string
	// Direct reports whether this machine reaches the nodes without Connect.
	Direct() bool
	// CheckEmpty refuses hosts that cannot take a new node, if it can look at them.
	CheckEmpty(ctx context.Context, hosts []int) error

	// PlanStart gives hosts their new nodes.
	PlanStart(hosts []int) Plan
	// PlanUpdates meets the needs of hosts that have a node.
	PlanUpdates(ctx context.Context, needs []Need) (Plan, error)

	// ExplainStart says how to start the nodes of these hosts.
	ExplainStart(hosts []int)
	// ExplainStopped says what to do if no node answers. Its error is never nil.
	ExplainStopped() error
	// Finish deals with the needs that remain. It reports whether the user must update a node.
	Finish(needs []Need) (userUpdates bool, err error)
	// Close ends a run, also one that has failed.
	Close() error
}

// Plan is work that a driver does once the user has confirmed Changes. Without any, Apply is nil.
type Plan struct {
	Changes []consent.Change
	Apply   func(context.Context) error
	ToDo    []string // changes that the driver leaves to the user
}

// Open chooses the driver, and checks that it suits the file.
func Open(ctx context.Context, c Config) (_ *Set, err error) {
	s := &Set{Config: c, lasting: map[string]bool{}}
	switch pods := firstPod.MatchString(c.File.Hosts[0]); {
	case pods && c.SSH:
		err = c.File.ErrorAt("hosts", "these are pods, which --ssh cannot reach; omit the flag, and run the commands that setup prints")
	case pods:
		s.Driver, err = newKubernetes(s)
	case c.SSH:
		s.Driver, err = newSSH(ctx, s)
	default:
		s.Driver = &printed{manual{s}, direct{s}}
	}
	return s, err
}

// direct is the part of a driver whose hosts this machine reaches at their own addresses.
type direct struct{ set *Set }

func (d direct) Connect(ctx context.Context) { d.set.Observe(ctx) }
func (direct) Address(addr string) string    { return addr }
func (direct) Direct() bool                  { return true }

// manual is the part of a driver that leaves every change to the user.
type manual struct{ *Set }

func (manual) CheckEmpty(context.Context, []int) error { return nil }
func (manual) PlanStart([]int) Plan                    { return Plan{} }

// noteCopies names the directories here that running hosts have a copy of.
func (m manual) noteCopies() {
	var copies []string
	for i, p := range m.Probes {
		if p.Answered() && Exists(m.firstStart(i)) {
			copies = append(copies, m.Quote(m.NodeDir(i)))
		}
	}
	if len(copies) > 0 {
		m.Log("The hosts have their nodes' keys. Delete the unencrypted copies here: rm -r %s", strings.Join(copies, " "))
	}
}

// ExplainFirstStart says how to start a cluster in which no node runs. It returns the hosts that may
// have got their node before the file's last edit.
func (s *Set) ExplainFirstStart() (unsure []Need, _ error) {
	edited, err := s.refreshNodeDirs()
	if err != nil {
		return nil, err
	}
	s.PrintRedirectURI()
	var founders []int
	for i, n := range s.File.Nodes() {
		if s.HasDir(i) || slices.ContainsFunc(s.Recovery.Founders, func(p datadir.PeerConfig) bool { return p.Peer == n.Peer }) {
			founders = append(founders, i)
		} else {
			s.Log("%s is not one of the first nodes. If it is new, setup adds it once they run.", s.File.Hosts[i])
		}
		if !spec.OnThisMachine(n) && (edited[i] || !s.HasDir(i) || Exists(s.updateDir(i))) {
			unsure = append(unsure, Need{Host: i, Action: Update})
		}
	}
	s.Driver.ExplainStart(founders)
	return unsure, nil
}

// PrintRedirectURI prints the address to register at the identity provider, if the file has one.
func (s *Set) PrintRedirectURI() {
	if s.File.SignIn != nil {
		s.Print("Register this redirect URI for the client %s:", s.File.SignIn.ClientID)
		s.Print("  %s/console/oidc/%s/callback", s.File.URL, s.Recovery.Tenant)
	}
}

// Finish updates the directories on this machine, and calls the driver's Finish.
func (s *Set) Finish(needs []Need) (userUpdates bool, _ error) {
	if _, err := s.refreshNodeDirs(); err != nil {
		return false, err
	}
	for _, n := range needs {
		if n.Action == Start { // its host may still need the update
			continue
		}
		if err := os.RemoveAll(s.updateDir(n.Host)); err != nil {
			return false, err
		}
	}
	return s.Driver.Finish(needs)
}
