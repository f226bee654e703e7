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
		Use: "forward", Short: "Stream events to a Kafka topic",
		Long: `Publish each event to a Kafka topic in the format of creto event tail -o jsonl. Messages are keyed
by account, so each account's events stay in order.

The --cursor file stores the last acknowledged position, and a restart resumes from it. Delivery
is at least once: use the creto-index header to discard duplicates after a crash.`,
		Example: "  creto event forward --kafka broker1:9092,broker2:9092 --topic usage --cursor usage.cursor --kind usage",
		Args:    cmdenv.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if brokers == "" || c.Topic == "" || c.Cursor == "" {
				return cmdenv.UsageError(errors.New("--kafka, --topic and --cursor are required"))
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
				env.Infof("forwarding from index %d to %s on %s", f.FromIndex, c.Topic, brokers)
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
	f.StringVar(&brokers, "kafka", "", "comma-separated broker addresses (host:port)")
	f.StringVar(&c.Topic, "topic", "", "destination topic; must exist unless the brokers create topics automatically")
	f.StringVar(&c.Cursor, "cursor", "", "file that stores the stream position")
	f.StringVar(&kind, "kind", "", "filter by event kind, such as usage")
	f.BoolVar(&c.TLS, "kafka-tls", false, "connect to the brokers with TLS")
	f.StringVar(&c.User, "kafka-user", "", "SCRAM-SHA-512 user name")
	f.StringVar(&secretFile, "kafka-password-file", "", "file containing the SCRAM password")
	return cmd
}
