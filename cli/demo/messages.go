package demo

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/ledger/verify"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// disclosureFile proves the content of the coder's message.
const disclosureFile = "message.creto-message"

// demoMessages is a conversation between the coder and the buyer, whose chains have different humans.
type demoMessages struct {
	coder, buyer *mailbox.Mailbox
	secret       string // random text that both messages contain
	request      *mailbox.Message
}

// messaging skips a step in the FIPS build.
func messaging(run func(context.Context) (string, error)) func(context.Context) (string, error) {
	if !fips.Enabled {
		return run
	}
	return func(context.Context) (string, error) {
		return leftOut + "encrypted messaging needs X25519, which the FIPS build lacks", nil
	}
}

// openMailboxes creates the key stores of the coder and the buyer, and publishes their keys.
func (d *demo) openMailboxes(ctx context.Context) (string, error) {
	r, err := cretov1.NewLedgerServiceClient(d.client).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return "", err
	}
	trust, err := verify.ParseTrust([]byte(r.GetTrust()))
	if err != nil {
		return "", err
	}
	open := func(a *demoAgent) (*mailbox.Mailbox, error) {
		key := make([]byte, mailbox.KeySize)
		rand.Read(key) //nolint:errcheck // never fails
		box, err := mailbox.Open(mailbox.Config{Agent: a.Agent, Client: d.client, Trust: trust, Dir: filepath.Join(d.dir, "mailboxes", a.part), Key: key})
		if err == nil {
			_, err = box.Init(ctx, mailbox.InitOptions{})
		}
		return box, err
	}
	m := &d.messages
	if m.coder, err = open(d.people.agents[0]); err != nil {
		return "", err
	}
	if m.buyer, err = open(d.people.agents[3]); err != nil {
		return "", err
	}
	return "the coder and the buyer published their messaging keys (X25519 and ML-KEM-768)", nil
}

// exchangeMessages has the coder send a request to the buyer, which replies.
func (d *demo) exchangeMessages(ctx context.Context) (string, error) {
	m, coder, buyer := &d.messages, d.people.agents[0], d.people.agents[3]
	m.secret = rand.Text()
	var err error
	if m.request, err = deliver(ctx, m.coder, m.buyer, coder, buyer, "Please renew GPU contract "+m.secret, 0); err != nil {
		return "", err
	}
	reply, err := deliver(ctx, m.buyer, m.coder, buyer, coder, "Renewed contract "+m.secret, m.request.ID)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("the coder sent message %d to the buyer: %q\nthe buyer replied with message %d: %q\n"+
		"both were encrypted end to end, authorized by policy and charged to the sender's chain",
		m.request.ID, m.request.Content, reply.ID, reply.Content), nil
}

// deliver sends a message, and has its recipient read and acknowledge it.
func deliver(ctx context.Context, out, in *mailbox.Mailbox, from, to *demoAgent, text string, replyTo uint64) (*mailbox.Message, error) {
	sent, err := out.Send(ctx, to.id, []byte(text), mailbox.SendOptions{ContentType: "text/plain", ReplyTo: replyTo})
	if err != nil {
		return nil, fmt.Errorf("send to the %s: %w", to.part, err)
	}
	received, err := in.Receive(ctx, mailbox.ReceiveOptions{Wait: demoPatience})
	if err != nil {
		return nil, fmt.Errorf("receive as the %s: %w", to.part, err)
	}
	if len(received) != 1 {
		return nil, fmt.Errorf("the %s received %d messages, want 1", to.part, len(received))
	}
	got := received[0]
	if got.Err != nil || got.ID != sent.ID || got.From != from.id || string(got.Content) != text {
		return nil, errors.Join(fmt.Errorf("the %s received message %d with %q, want message %d with %q", to.part, got.ID, got.Content, sent.ID, text), got.Err)
	}
	return got, in.Ack(ctx, got.ID)
}

// readAsOperator shows that the ledger has only the ciphertext of a message.
func (d *demo) readAsOperator(ctx context.Context) (string, error) {
	m := &d.messages
	r, err := cretov1.NewEventServiceClient(d.client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: d.people.tenant[:], Index: m.request.ID, WithAddenda: true})
	if err != nil {
		return "", err
	}
	addenda := r.GetEvent().GetAddenda()
	if len(addenda) != 1 {
		return "", fmt.Errorf("message %d has %d readable addenda, want 1", m.request.ID, len(addenda))
	}
	stored := addenda[0].GetData()
	if bytes.Contains(stored, []byte(m.secret)) {
		return "", fmt.Errorf("the ledger has the plaintext of message %d", m.request.ID)
	}
	return fmt.Sprintf("reading message %d from the ledger returns only %s bytes of handshake and ciphertext", m.request.ID, thousands(uint64(len(stored)))), nil
}

// disclose has the buyer write a proof of the message that it received.
func (d *demo) disclose(ctx context.Context) (string, error) {
	m := &d.messages
	file, err := m.buyer.Disclose(ctx, m.request.ID, m.request.Content)
	if err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(d.dir, "audit", disclosureFile), file, 0o600); err != nil {
		return "", err
	}
	return fmt.Sprintf("the buyer disclosed message %d to an auditor; the file reveals no other message", m.request.ID), nil
}

// searchPlaintext checks that the stopped nodes have left no plaintext on disk.
func (d *demo) searchPlaintext(ctx context.Context) (string, error) {
	secret := []byte(d.messages.secret)
	control, err := searchFiles(ctx, secret, filepath.Join(d.dir, "audit", disclosureFile))
	if err != nil {
		return "", err
	}
	if len(control.matches) == 0 {
		return "", errors.New("the search does not find the plaintext in the disclosure, which contains it")
	}
	s, err := searchFiles(ctx, secret, filepath.Join(d.dir, "cluster"), filepath.Join(d.dir, "logs"), filepath.Join(d.dir, "audit", logFile))
	if err != nil {
		return "", err
	}
	if len(s.matches) > 0 {
		return "", fmt.Errorf("%s contains the plaintext of a message", s.matches[0])
	}
	return fmt.Sprintf("searched the nodes' data, their logs and the export (%d files): none has the messages' plaintext", s.files), nil
}

// verifyDisclosure verifies the buyer's disclosure, and a copy with other content.
func (d *demo) verifyDisclosure(ctx context.Context) (string, error) {
	code, out, err := d.verifyFile(ctx, disclosureFile)
	if err != nil {
		return "", err
	}
	if code != exit.OK {
		return "", fmt.Errorf("creto verify exited with %d:\n%s", code, out)
	}
	trust, err := d.readTrust()
	if err != nil {
		return "", err
	}
	file, err := os.ReadFile(filepath.Join(d.dir, "audit", disclosureFile))
	if err != nil {
		return "", err
	}
	got, err := mailbox.VerifyDisclosure(file, trust, verify.Options{})
	if err != nil {
		return "", err
	}
	want := d.messages.request
	if got.ID != want.ID || got.From != want.From || got.To != d.people.agents[3].id || !bytes.Equal(got.Content, want.Content) {
		return "", fmt.Errorf("the disclosure proves message %d with %q, want message %d with %q", got.ID, got.Content, want.ID, want.Content)
	}
	altered := bytes.Replace(file, want.Content, bytes.ToUpper(want.Content), 1)
	if _, err := mailbox.VerifyDisclosure(altered, trust, verify.Options{}); !errors.Is(err, mailbox.ErrContent) {
		return "", errors.Join(errors.New("a disclosure with altered content was not rejected for its content"), err)
	}
	return fmt.Sprintf("the disclosure proves the sender, recipient and content of message %d; an altered copy fails", got.ID), nil
}
