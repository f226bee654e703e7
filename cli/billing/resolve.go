package billing

import (
	"context"
	"errors"
	"os"

	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// resolveFund returns the wallet or contract that an ID or name refers to.
func resolveFund(ctx context.Context, env *cmdenv.Env, category, text string) (nhi.ID, error) {
	id, err := nhi.ParseID(text)
	if err == nil {
		return id, nil
	}
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		id, err = invoicing.FindFund(ctx, cl, nhi.ID(tenant), category, text)
		return err
	})
	if _, ok := errors.AsType[*invoicing.Error](err); ok {
		return id, exit.LocalError(err, "run `creto "+category+" list` to see names and IDs")
	}
	return id, err
}

// resolveBook returns the hash of a price book given as a hash, a file or a book ID, in that order.
func resolveBook(ctx context.Context, env *cmdenv.Env, w *signing.Actor, text string) (nhi.Digest, error) {
	var hash nhi.Digest
	if _, err := cmdenv.DecodeHex(hash[:], text); err == nil {
		return hash, nil
	}
	if info, err := os.Stat(text); text == "-" || err == nil && !info.IsDir() {
		book, err := env.ReadBook(text)
		if err != nil {
			return nhi.Digest{}, err
		}
		return book.Hash(), nil
	}
	hash, err := invoicing.FindBook(ctx, w.Client, w.Tenant(), text)
	if _, ok := errors.AsType[*invoicing.Error](err); ok {
		return hash, exit.LocalError(err, "pass an existing file, or an ID or SHA-256 from `creto price books`")
	}
	return hash, err
}
