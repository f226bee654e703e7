package server

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/server/datadir"
)

// devStripe checks the --stripe flags. It returns nil if none is set.
func devStripe(c datadir.StripeConfig) (*datadir.StripeConfig, error) {
	if c.KeyFile == "" {
		if cmp.Or(c.URL, c.WebhookSecretFile) != "" {
			return nil, exit.UsageError(errors.New("--stripe-url and --stripe-webhook-secret-file require --stripe-key-file"))
		}
		return nil, nil
	}
	for _, file := range []*string{&c.KeyFile, &c.WebhookSecretFile} {
		if *file == "" {
			continue
		}
		words, err := datadir.ReadWords(*file)
		if err != nil {
			return nil, exit.LocalError(err)
		}
		// A development cluster can skip time and loses its records, so it must not move real money.
		if strings.Contains(words[0], "_live_") {
			return nil, exit.LocalError(fmt.Errorf("%s holds a live Stripe key: use a test key with a development cluster", *file))
		}
		if *file, err = filepath.Abs(*file); err != nil {
			return nil, exit.LocalError(err)
		}
	}
	return &c, nil
}
