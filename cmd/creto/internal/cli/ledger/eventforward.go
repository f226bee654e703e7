package ledger

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kafka"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// flushGrace is how long the brokers have to acknowledge the last leaves when the command ends.
const flushGrace = 10 * time.Second

func newEventForwardCmd(env *cmdenv.Env) *cobra.Command {
	var c kafka.Config
	var brokers, secretFile, kind string
	cmd := &cobra.Command{
		Use: "forward", Short: "Hand the tenant's log to a Kafka topic, leaf by leaf",
		Long: `Hand each leaf to a Kafka topic as it comes, as one line of JSON like those of creto event tail -o jsonl. The key is the account, so what happens
at one account stays in order. --cursor is a file that remembers how far the brokers have everything: started again, the command goes on there. No leaf is
left out; after a crash some come twice, with the same index in the header creto-index.`,
		Example: "  creto event forward --kafka broker1:9092,broker2:9092 --topic usage --cursor usage.cursor --kind usage",
		Args:    cmdenv.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if brokers == "" || c.Topic == "" || c.Cursor == "" {
				return cmdenv.UsageError(errors.New("give --kafka, --topic and --cursor"))
			}
			c.Brokers = strings.Split(brokers, ",")
			if secretFile != "" {
				b, err := cmdenv.ReadBounded(secretFile, 4096)
				if err != nil {
					return cmdenv.LocalError(fmt.Errorf("read password: %w", err))
				}
				c.Secret = strings.TrimSpace(string(b))
			}
			tenant, err := env.Tenant()
			if err != nil {
				return err
			}
			sink, err := kafka.Open(c)
			if err != nil {
				return cmdenv.LocalError(err)
			}
			defer sink.Close()
			return env.CallUnbounded(cmd.Context(), func(ctx context.Context, cl *creto.Client) error {
				if _, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant[:]}); err != nil {
					return err // a wrong address is no outage to wait for
				}
				f := &cretov1.EventFilter{FromIndex: sink.Next(), Kind: kind}
				env.Infof("from index %d to %s of %s", f.FromIndex, c.Topic, brokers)
				g, gctx := errgroup.WithContext(ctx)
				g.Go(func() error { return cmdenv.LocalOr(sink.Run(gctx)) })
				g.Go(func() error {
					return keepFollowing(gctx, env, cl, tenant[:], f, func(e eventView) error {
						var b bytes.Buffer
						if err := cmdenv.WriteJSON(&b, e, ""); err != nil {
							return err
						}
						if err := sink.Put(gctx, uint64(e.Index), []byte(e.Account), bytes.TrimSuffix(b.Bytes(), []byte("\n"))); err != nil && gctx.Err() == nil {
							return cmdenv.LocalError(err)
						}
						return nil
					})
				})
				if err := g.Wait(); err != nil {
					return err
				}
				ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushGrace)
				defer cancel()
				return cmdenv.LocalOr(sink.Flush(ctx))
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&brokers, "kafka", "", "addresses of brokers, host:port, separated by commas")
	f.StringVar(&c.Topic, "topic", "", "topic to write to; it has to exist, unless the brokers make topics")
	f.StringVar(&c.Cursor, "cursor", "", "file that remembers how far it has come")
	f.StringVar(&kind, "kind", "", "only leaves of this kind, such as usage")
	f.BoolVar(&c.TLS, "kafka-tls", false, "speak TLS to the brokers")
	f.StringVar(&c.User, "kafka-user", "", "name for SCRAM-SHA-512")
	f.StringVar(&secretFile, "kafka-password-file", "", "file with its password")
	return cmd
}
