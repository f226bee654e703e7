package compat

import (
	"encoding/json"
	"path/filepath"
	"strconv"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/keyfile"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// continueMessages uses the mailbox stores that the release wrote.
func (u *user) continueMessages() {
	t := u.t
	// By the wall clock, which the CLI uses, the stores' sessions and records have expired. So the SDK
	// comes first, with the ledger's clock.
	bot, peer := u.mailbox("bot"), u.profile("peer")
	read, err := strconv.ParseUint(u.vars["READ"], 10, 64)
	check(t, err)
	disclosure, err := bot.Disclose(t.Context(), read, []byte("question"))
	check(t, err)
	writeText(t, filepath.Join(u.files, "read.creto-message"), string(disclosure))
	u.expect("verify read.creto-message --trust current-trust.txt", "content", "question")

	const openedSessions = "event list --kind message.open -q"
	sessions := u.run(openedSessions)
	if sessions == "" {
		t.Fatal("the release opened no session")
	}
	_, err = bot.Send(t.Context(), peer.ID, []byte("same session"), mailbox.SendOptions{})
	check(t, err)
	check(t, u.prints(openedSessions, sessions))

	u.receives("peer", "queued", "same session")
	check(t, u.prints("message status $QUEUED --agent bot -q", "acknowledged"))
	u.pipe("new session", "message send --agent peer --to bot")
	u.receives("bot", "new session")
}

func (u *user) receives(agent string, want ...string) {
	u.t.Helper()
	var messages []struct{ Content string }
	check(u.t, json.Unmarshal([]byte(u.run("message receive -o json --agent "+agent)), &messages))
	var got []string
	for _, m := range messages {
		got = append(got, m.Content)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		u.t.Errorf("messages of %s (-want +got):\n%s", agent, diff)
	}
}

func (u *user) keys() agents.Store { return agents.NewStore(filepath.Join(u.files, "keys"), u.Tenant) }

func (u *user) profile(name string) *agents.Profile {
	u.t.Helper()
	p, err := u.keys().Load(name)
	check(u.t, err)
	return p
}

// mailbox opens an agent's mailbox with the SDK, in the files that the CLI uses.
func (u *user) mailbox(name string) *mailbox.Mailbox {
	t, p, keyFile := u.t, u.profile(name), u.keys().KeyFile(name)
	t.Helper()
	file, _, err := keyfile.Read(keyFile, nil)
	check(t, err)
	signer, err := file.Private()
	check(t, err)
	agent, err := creto.NewAgent(creto.AgentConfig{
		Client: u.client, Signer: signer, ID: p.ID, Link: p.Link, Account: p.Account, Tenant: u.Tenant, LedgerID: u.LedgerID,
	})
	check(t, err)
	trust, err := verify.ParseTrust([]byte(readText(t, u.TrustFile)))
	check(t, err)
	files := agents.NewMailboxFiles(filepath.Join(u.files, "mailboxes"), u.LedgerID, u.Tenant, p.ID, keyFile)
	key, err := files.Key()
	check(t, err)
	box, err := mailbox.Open(mailbox.Config{Agent: agent, Client: u.client, Trust: trust, Dir: files.Dir, Key: key, Now: u.Clock.Now})
	check(t, err)
	return box
}
