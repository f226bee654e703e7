package setup

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/consent"
)

// operator records the lines that setup asks about.
type operator struct {
	listed, asked []string
	answer        error
}

// confirmed returns a run in which the user has confirmed a plan, and has been asked nothing since.
func (u *operator) confirmed(changes []consent.Change) *cluster {
	c := &cluster{Config: Config{
		Log: func(format string, args ...any) {
			u.listed = append(u.listed, strings.TrimSpace(fmt.Sprintf(format, args...)))
		},
		Confirm: func() error {
			u.asked = slices.Clone(u.listed)
			return u.answer
		},
	}}
	c.planned.Add(changes)
	return c
}

func TestConfirmMatchesByIdentity(t *testing.T) {
	type changes = []consent.Change
	update := func(host string, effect consent.Effect, text string) consent.Change {
		return consent.Change{ID: consent.ID{Verb: consent.UpdateSettings, Object: host, Effect: effect}, Text: text}
	}
	reload := update("a", consent.Reload, "reload")
	mayRestart := update("a", consent.MayRestart, "may restart")
	restart := update("a", consent.Restart, "restart")
	install := consent.ID{Verb: consent.InstallPackage, Object: "a", Effect: consent.Restart}
	for _, c := range []struct {
		name             string
		planned, applied changes
		asked            []string
	}{
		{"as planned", changes{reload}, changes{reload}, nil},
		{"other wording", changes{reload}, changes{update("a", consent.Reload, "reworded")}, nil},
		{"same text, other object", changes{reload}, changes{update("b", consent.Reload, "reload")}, []string{"reload"}},
		{"same text, other verb", changes{restart}, changes{install.Describe("restart")}, []string{"restart"}},
		{"same text, more disruptive", changes{reload}, changes{update("a", consent.Restart, "reload")}, []string{"reload"}},
		{"reload becomes a restart", changes{reload}, changes{restart}, []string{"restart"}},
		{"reload may become a restart", changes{reload}, changes{mayRestart}, []string{"may restart"}},
		{"possible restart becomes certain", changes{mayRestart}, changes{restart}, []string{"restart"}},
		{"restart becomes a reload", changes{restart}, changes{reload}, nil},
		{"possible restart becomes a reload", changes{mayRestart}, changes{reload}, nil},
		{"a line allows one change", changes{restart}, changes{restart, reload}, []string{"reload"}},
		{"a reload leaves the restart's line", changes{restart, reload}, changes{reload, restart}, nil},
		{"no plan", nil, changes{reload}, []string{"reload"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			user := new(operator)
			run := user.confirmed(c.planned)
			err := run.confirm(c.applied...)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(user.asked, c.asked) {
				t.Errorf("asked about %q, want %q", user.asked, c.asked)
			}
			if run.changes != len(c.applied) {
				t.Errorf("counted %d changes, want %d", run.changes, len(c.applied))
			}
		})
	}
}

func TestRemovalOfAnotherNodeAtTheSameAddressNeedsConsent(t *testing.T) {
	removal := func(node string) (list steps) {
		new(membership).planRemoval(&list, &cretov1.Member{NodeId: node, RaftAddr: "a:7400"})
		return list
	}
	planned, other := removal("first"), removal("second")
	if planned[0].Text != other[0].Text {
		t.Fatalf("got the lines %q and %q, want the same text", planned[0].Text, other[0].Text)
	}
	user := &operator{answer: errors.New("declined")}
	run := user.confirmed(planned.changes())
	err := run.take(t.Context(), other)
	if !errors.Is(err, user.answer) {
		t.Errorf("removal of the other node: got %v, want the user's refusal", err)
	}
	if run.changes != 0 {
		t.Errorf("counted %d changes after a refusal, want none", run.changes)
	}
	err = run.confirm(removal("first").changes()...)
	if err != nil {
		t.Errorf("removal of the planned node: got %v, want no question", err)
	}
}
