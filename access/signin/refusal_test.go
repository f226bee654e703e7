package signin

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox"
)

// Ada's logins.
var laptop, desktop, tablet = nhi.Digest{1}, nhi.Digest{2}, nhi.Digest{3}

func (w *world) tokenOf(login nhi.Digest) *registry.Token {
	w.T.Helper()
	token, _ := w.issue(func(b *kind.TokenBody) { b.Login = login })
	return token
}

func (w *world) refuseLogin(login nhi.Digest) {
	w.T.Helper()
	w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: login, Refused: true}))
}

// pass lets time pass, and fires the timers that are due.
func (w *world) pass(d time.Duration) {
	w.Advance(d)
	w.Tick()
}

// wantAccess checks the delegation of a run that a token started, and the sessions and votes of Ada.
func (w *world) wantAccess(token *registry.Token, want bool) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		w.T.Helper()
		_, err := registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex())
		delegation := err == nil
		sessions := !people.SessionEnded(v, ada, token.Created)
		votes := !people.RefusedByProvider(v, ada)
		if delegation != want || sessions != want || votes != want {
			w.T.Errorf("got delegation %t, sessions %t and votes %t, want all %t", delegation, sessions, votes, want)
		}
	})
}

func TestExpiredLoginsEndAlone(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	run := w.tokenOf(desktop) // the order of the tokens does not matter
	expired := w.tokenOf(laptop)
	w.tokenOf(tablet)
	w.refuseLogin(laptop)
	w.refuseLogin(tablet)
	if w.isLive(expired.ID) {
		t.Error("the refused login's token still works")
	}
	if !w.isLive(run.ID) {
		t.Error("the other login's token has ended")
	}
	w.pass(45 * time.Minute)
	w.tokenOf(desktop)
	w.pass(2 * TokenLifetime)
	w.wantAccess(run, true)
}

func TestLeaverLosesAccessWhenTheSilentLoginsTokenExpires(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){
		"nothing": func(*world) {},
		"logout":  func(w *world) { w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: desktop})) },
		"crash and election": func(w *world) {
			w.Config.Dir = "replayed"
			w.Log = w.Open(w.Config)
			if _, err := w.Log.Apply(w.Entries); err != nil {
				w.T.Fatal(err)
			}
			w.Term++
		},
		"restore": func(w *world) { w.Restore(w.Backup()) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldAt(t, level.ExpiredLogins)
			run := w.tokenOf(desktop)
			w.pass(30 * time.Minute)
			w.tokenOf(laptop)
			w.refuseLogin(laptop)
			meanwhile(w)
			w.pass(29 * time.Minute)
			w.wantAccess(run, true)
			w.pass(time.Minute)
			w.wantAccess(run, false)
			w.WithView(w.Tenant, func(v ledger.View) {
				leaf, _ := v.Leaf(v.NextIndex() - 1)
				if leaf.Kind != kind.Unconfirmed {
					t.Errorf("got the last leaf %s, want %s", leaf.Kind, kind.Unconfirmed)
				}
			})

			// The provider can have been right about only one login.
			back, _ := w.issue(func(b *kind.TokenBody) { b.Login, b.Refresh = tablet, true })
			w.wantAccess(back, true)
		})
	}
}

func TestRefusalOfTheLastLoginInUseIsImmediate(t *testing.T) {
	for name, before := range map[string]func(*world){
		"no other login":  func(*world) {},
		"own older token": func(w *world) { w.tokenOf(laptop) },
		"other refused": func(w *world) {
			w.tokenOf(laptop)
			w.tokenOf(desktop)
			w.refuseLogin(desktop)
		},
		"other idle": func(w *world) {
			w.tokenOf(desktop)
			w.pass(TokenLifetime)
		},
		"other logged out": func(w *world) {
			w.tokenOf(desktop)
			w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: desktop}))
		},
		"other's token ended": func(w *world) { w.Accepted(w.byNode(&kind.SignOutBody{Token: w.tokenOf(desktop).ID})) },
		"other's delegation revoked": func(w *world) {
			w.administer(registry.KindRevokeLink, &registry.RevokeLinkBody{Link: w.tokenOf(desktop).Link})
		},
		"token from before the level": func(w *world) { w.issue(nil) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldAt(t, level.ExpiredLogins)
			before(w)
			run := w.tokenOf(laptop)
			w.refuseLogin(laptop)
			w.wantAccess(run, false)
		})
	}
}

func TestTimerOfAConfirmedRefusalSparesTheNextOne(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	run := w.tokenOf(desktop)
	w.refuseLogin(laptop)
	w.pass(45 * time.Minute)
	w.tokenOf(desktop)
	w.refuseLogin(tablet)
	w.pass(30 * time.Minute)
	w.wantAccess(run, true)
	w.pass(30 * time.Minute)
	w.wantAccess(run, false)
}

func TestLoginWithARoleCountsAsInUse(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	w.administer(kind.GroupRoles, grant("fin", roles.Finance))
	w.Accepted(w.person("engineering", "engineering", "fin"))
	run := w.tokenOf(laptop)
	w.Accepted(w.byNode(&kind.RoleTokenBody{Human: ada, Token: nhi.Digest{8}, Roles: []roles.Role{roles.Finance}}))
	w.refuseLogin(laptop)
	w.wantAccess(run, true)
	w.pass(TokenLifetime + time.Second)
	w.wantAccess(run, false)

	// Fay has no team, so her role token can be the refused login's own.
	w.Accepted(w.signInFay("fin"))
	w.Accepted(w.byNode(&kind.RoleTokenBody{Human: fay, Token: nhi.Digest{9}, Roles: []roles.Role{roles.Finance}}))
	w.Accepted(w.byNode(&kind.EndLoginBody{Human: fay, Login: tablet, Refused: true}))
	w.wantRoles(fay)
}

func TestRefusedMCPClientEndsAlone(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	run := w.tokenOf(desktop)
	client, _ := w.issue(forWiki)
	w.refuseLogin(nhi.Digest{7})
	w.wantAccess(run, true)
	if w.isLive(client.ID) {
		t.Error("the client's token still works")
	}
}

func TestLoginTokensAreBounded(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	want := func(n int) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			if got := len(loginTokens(v, ada)); got != n {
				t.Errorf("got %d tokens, want %d", got, n)
			}
		})
	}
	for i := range maxLogins + 1 {
		w.tokenOf(nhi.Digest{9, byte(i)})
	}
	want(maxLogins)
	w.pass(TokenLifetime)
	w.tokenOf(laptop)
	want(1)
}

const kindOpenSandbox = "test.open_sandbox"

// sandboxOpener records that Ada's agent has a sandbox.
type sandboxOpener struct{ ledger.Handler }

func (sandboxOpener) Name() string           { return "test" }
func (sandboxOpener) Tables() []ledger.Table { return []ledger.Table{sandbox.TableCount} }

func (sandboxOpener) Decide(ledger.View, *ledger.Event, ledger.Stamp) ledger.Decision {
	return ledger.Decision{Writes: []ledger.Write{{Table: sandbox.TableCount, Key: agent[:], Value: []byte{1}}}}
}

// wantOnlyDelegation checks that Ada's sandboxes run, although her sessions and votes have ended.
func (w *world) wantOnlyDelegation(token *registry.Token) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		w.T.Helper()
		_, err := registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex())
		if err != nil {
			w.T.Errorf("the delegation has ended: %v", err)
		}
		if !people.SessionEnded(v, ada, token.Created) {
			w.T.Error("the sessions have not ended")
		}
		if !people.RefusedByProvider(v, ada) {
			w.T.Error("the votes still count")
		}
	})
}

func (w *world) wantRevocationNear(token *registry.Token, want bool) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		w.T.Helper()
		chain, err := registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex())
		if err != nil {
			w.T.Fatal(err)
		}
		if got := RevocationIsNear(v, chain, w.Now); got != want {
			w.T.Errorf("RevocationIsNear: got %t, want %t", got, want)
		}
	})
}

func TestSandboxOutlastsARefusalForALimitedTime(t *testing.T) {
	for name, c := range map[string]struct{ tokenAge, left time.Duration }{
		"until the token expires": {45 * time.Minute, 15 * time.Minute},
		"token about to expire":   {58 * time.Minute, 10 * time.Minute},
		"after sleep":             {3 * time.Hour, 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorldAt(t, level.ExpiredLogins)
			run := w.tokenOf(laptop)
			w.administer(kindOpenSandbox, struct{}{})
			w.pass(c.tokenAge)
			w.refuseLogin(laptop)
			if got, want := w.isLive(run.ID), c.tokenAge < TokenLifetime; got != want {
				t.Errorf("got a working token: %t, want %t", got, want)
			}
			w.pass(c.left - time.Minute - time.Second)
			w.wantRevocationNear(run, false)
			w.pass(time.Second)
			w.wantRevocationNear(run, true)
			w.refuseLogin(tablet) // an idle login buys no time
			w.wantOnlyDelegation(run)
			w.pass(time.Minute)
			w.wantAccess(run, false)
		})
	}
}

func TestNewLoginKeepsTheSandbox(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	run := w.tokenOf(laptop)
	w.administer(kindOpenSandbox, struct{}{})
	w.refuseLogin(laptop)
	renewed := w.tokenOf(desktop)
	w.pass(2 * TokenLifetime)
	w.wantAccess(renewed, true)
	if renewed.Link != run.Link {
		t.Error("the new login has another delegation, so it does not own the sandbox")
	}
}

func TestSecondRefusalLeavesARunItsToken(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins)
	w.tokenOf(desktop)
	w.pass(10 * time.Minute)
	run := w.tokenOf(laptop)
	w.administer(kindOpenSandbox, struct{}{})
	w.pass(45 * time.Minute)
	w.refuseLogin(laptop)
	w.wantAccess(run, true)
	w.refuseLogin(desktop)
	w.pass(14 * time.Minute)
	w.wantOnlyDelegation(run)
	if !w.isLive(run.ID) {
		t.Error("the run's token has ended early")
	}
	w.pass(time.Minute)
	w.wantAccess(run, false)
}

func TestLevel7DefersNoRefusal(t *testing.T) {
	w := newWorldAt(t, level.ExpiredLogins-1)
	w.administer(kindOpenSandbox, struct{}{})
	b := w.tokenBody()
	b.Login = desktop
	w.Want(verify.OutcomeInvalid, w.byNode(b))
	client, _ := w.issue(forWiki)
	w.refuseLogin(laptop)
	w.wantAccess(client, false)
}
