package signing

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sdk/go/mailbox"
)

// OpenMailbox opens the mailbox of the identity that --agent or --as selects, and creates its files on
// first use. It sends no request.
func OpenMailbox(env *cmdenv.Env, w *Actor) (*mailbox.Mailbox, error) {
	if err := fips.RefuseMessaging(); err != nil { // before any file is created
		return nil, exit.LocalError(err)
	}
	trust, err := env.ReadTrust()
	if err != nil {
		return nil, err
	}
	files, err := MailboxFiles(&env.Settings, env.Getenv, w, w.ID())
	if err != nil {
		return nil, err
	}
	key, err := files.Key()
	switch {
	case errors.Is(err, agents.ErrNoMailboxKey):
		return nil, exit.LocalError(err, "restore the key file, or delete the store and run `creto message init --reset`, which makes pending messages unreadable")
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return nil, exit.LocalError(err, "make the key directory writable, or supply the file with 64 random hexadecimal digits (`openssl rand -hex 32`)")
	case err != nil:
		return nil, exit.LocalError(err)
	}
	box, err := mailbox.Open(mailbox.Config{Agent: w.Agent, Client: w.Client, Trust: trust, Dir: files.Dir, Key: key})
	if errors.Is(err, mailbox.ErrUnproved) {
		return nil, &exit.Failure{Code: exit.Untrusted, Err: err, Hints: []string{"pass this cluster's trust file with --trust or CRETO_TRUST"}}
	}
	if err != nil {
		return nil, exit.LocalError(err, "set CRETO_MAILBOX_DIR to a writable directory that is not backed up")
	}
	return box, nil
}

// MailboxFiles returns the paths of an agent's mailbox in the actor's tenant. KeyFile is the actor's.
func MailboxFiles(s *cmdenv.Settings, getenv func(string) string, w *Actor, agent nhi.ID) (agents.MailboxFiles, error) {
	root := s.MailboxDir
	if root == "" {
		state := cmdenv.StateDir(getenv)
		if state == "" {
			return agents.MailboxFiles{}, exit.LocalError(errors.New("no directory for the mailbox store: the home directory is unknown"), "set CRETO_MAILBOX_DIR")
		}
		root = filepath.Join(state, "creto", "mailboxes")
	}
	return agents.NewMailboxFiles(root, w.LedgerID(), w.Tenant(), agent, s.As), nil
}
