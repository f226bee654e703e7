package ledger

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/ocsf"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/kafka"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// flushGrace is how long the brokers have to acknowledge the last leaves when the command ends.
const flushGrace = 10 * time.Second

type forwardOptions struct {
	kafka               kafka.Config
	brokers, secretFile string
	kinds               []string // all if empty
	syslog              ocsf.SyslogConfig
	file                string
	system, parameters  bool
}

// log returns the tenant whose log is forwarded, or zero for the system log.
func (o *forwardOptions) log(env *cmdenv.Env) (nhi.ID, error) {
	if o.system {
		return nhi.ID{}, nil
	}
	return env.Tenant()
}

func newEventForwardCmd(env *cmdenv.Env) *cobra.Command {
	var o forwardOptions
	var kinds string
	cmd := &cobra.Command{
		Use: "forward", Short: "Stream events to Kafka, syslog or a file",
		Long: `Send every event to one destination, and keep following the log. The --cursor file stores the
position, and a restart resumes from it.

--syslog and --file write OCSF ` + ocsf.Version + ` JSON. A file gets each event exactly once, one per line.
Syslog uses TLS and is at least once: discard duplicates by metadata.uid.

--kafka publishes each event to a topic in the format of creto event tail -o jsonl. Usage and its
reversals also have the payer, which is the account that was charged, and the dimensions. Messages
are keyed by payer, or else by account, so each account's events stay in order.

Delivery to Kafka is at least once: discard duplicates by leaf_hash.

--kind usage includes usage.external, which names an external ID instead of an account. --kind
inference.settle includes the calls that were resolved by hand. Reversals have the kind usage.reverse.`,
		Example: `  creto event forward --kafka broker1:9092,broker2:9092 --topic usage --cursor usage.cursor --kind usage,usage.reverse
  creto event forward --syslog siem.example.org:6514 --syslog-ca siem-ca.pem --cursor siem.cursor
  creto event forward --system --file system.jsonl --cursor system.cursor`,
		Args: cmdenv.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := checkDestination(cmd.Flags(), &o); err != nil {
				return err
			}
			if o.kinds, err = parseKinds(kinds); err != nil {
				return err
			}
			if o.file != "" || o.syslog.Addr != "" {
				return runForwardOCSF(cmd.Context(), env, &o)
			}
			if o.kafka.Brokers = splitList(o.brokers); cmd.Flags().Changed("kafka-tls") {
				o.kafka.Plaintext = !o.kafka.TLS
			} else {
				o.kafka.TLS = kafka.NeedsTLS(o.kafka.Brokers)
			}
			return runForward(cmd.Context(), env, &o)
		},
	}
	f, c := cmd.Flags(), &o.kafka
	f.StringVar(&o.brokers, "kafka", "", "comma-separated broker addresses (host:port)")
	f.StringVar(&c.Topic, "topic", "", "destination topic; must exist unless the brokers create topics automatically")
	f.StringVar(&c.Cursor, "cursor", "", "file that stores the stream position")
	f.StringVar(&kinds, "kind", "", "forward only these event kinds, separated by commas (default: all)")
	f.BoolVar(&c.TLS, "kafka-tls", false, "connect to the brokers with TLS (default: true unless all are on loopback)")
	f.StringVar(&c.CAFile, "kafka-ca", "", "PEM file with the brokers' CA certificates, instead of the system's; implies --kafka-tls")
	f.StringVar(&c.CertFile, "kafka-cert", "", "PEM file with a client certificate for the brokers; implies --kafka-tls")
	f.StringVar(&c.KeyFile, "kafka-key", "", "PEM file with the private key of --kafka-cert")
	f.StringVar(&c.Mechanism, "kafka-mechanism", "", "SASL mechanism: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (default with --kafka-user: SCRAM-SHA-512)")
	f.StringVar(&c.User, "kafka-user", "", "SASL user name")
	f.StringVar(&o.secretFile, "kafka-password-file", "", "file containing the SASL password, or the OAUTHBEARER token, which is read for each connection")
	f.StringVar(&o.file, "file", "", "append OCSF events to this file")
	f.StringVar(&o.syslog.Addr, "syslog", "", "send OCSF events to this syslog receiver over TLS (host:port)")
	f.StringVar(&o.syslog.CAFile, "syslog-ca", "", "PEM file with the receiver's CA certificates, instead of the system's")
	f.StringVar(&o.syslog.CertFile, "syslog-cert", "", "PEM file with a client certificate for the receiver")
	f.StringVar(&o.syslog.KeyFile, "syslog-key", "", "PEM file with the private key of --syslog-cert")
	f.BoolVar(&o.parameters, "parameters", false, "add erasable arguments to OCSF events as action.parameters; Creto cannot erase that copy")
	f.BoolVar(&o.system, "system", false, "forward the system log instead of a tenant's; requires an admin certificate")
	return cmd
}

// checkDestination rejects the flags of destinations other than the chosen one.
func checkDestination(flags *pflag.FlagSet, o *forwardOptions) (err error) {
	chosen := "kafka"
	if o.file != "" {
		chosen = "file"
	} else if o.syslog.Addr != "" {
		chosen = "syslog"
	} else if o.parameters {
		return exit.UsageError(errors.New("--parameters applies only to --syslog and --file"))
	}
	flags.Visit(func(f *pflag.Flag) {
		destination, _, _ := strings.Cut(f.Name, "-")
		if f.Name == "topic" {
			destination = "kafka"
		}
		if destination != chosen && (destination == "kafka" || destination == "syslog") && f.Value.String() != "" {
			err = exit.UsageError(fmt.Errorf("--%s applies only if --%s is the one destination", f.Name, destination),
				"pass one of --kafka, --syslog and --file; run one forwarder for each destination")
		}
	})
	return err
}

func runForward(ctx context.Context, env *cmdenv.Env, o *forwardOptions) error {
	c := o.kafka
	if len(c.Brokers) == 0 || c.Topic == "" || c.Cursor == "" {
		return exit.UsageError(errors.New("--kafka, --topic and --cursor are required"), "for OCSF events, pass --cursor with --syslog or --file instead")
	}
	c.Logf = env.Infof
	if o.secretFile != "" {
		c.Token = func() (string, error) {
			b, err := textfile.Read(o.secretFile, 64<<10)
			return strings.TrimSpace(string(b)), err
		}
		var err error
		if c.Secret, err = c.Token(); err != nil {
			return exit.LocalError(fmt.Errorf("read password: %w", err))
		}
	}
	tenant, err := o.log(env)
	if err != nil {
		return err
	}
	c.Log = ocsf.LogName(tenant)
	sink, err := kafka.Open(c)
	if err != nil {
		return exit.LocalError(err)
	}
	defer sink.Close()
	return env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) error {
		if _, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant[:]}); err != nil {
			return err // a wrong address is no outage to wait for
		}
		if err := sink.Ping(ctx); err != nil {
			return exit.LocalError(err, "check --kafka, and that --kafka-tls, --kafka-mechanism and the credentials match the brokers' listener; "+
				"brokers without TLS need --kafka-tls=false")
		}
		env.Infof("forwarding from index %d to %s on %s", sink.Next(), c.Topic, o.brokers)
		g, gctx := errgroup.WithContext(ctx)
		g.Go(func() error { return exit.LocalOr(sink.Run(gctx)) })
		g.Go(func() error { return forward(gctx, env, cl, tenant, o, sink) })
		if err := g.Wait(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushGrace)
		defer cancel()
		return exit.LocalOr(sink.Flush(ctx))
	})
}

// splitList returns the non-empty entries of a comma-separated flag.
func splitList(value string) []string { return strings.Fields(strings.ReplaceAll(value, ",", " ")) }

// forward puts events into the sink until ctx ends.
func forward(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, o *forwardOptions, sink *kafka.Sink) error {
	fetch := func(index uint64) (*cretov1.EventView, error) {
		resp, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: index, WithoutSignature: true})
		return resp.GetEvent(), err
	}
	return o.follow(ctx, env, cl, tenant, sink, "records have no payer and no dimensions", func(p *cretov1.EventView, e eventView, withPayload bool) error {
		r := forwardRecord{eventView: e}
		if withPayload {
			if err := r.addUsage(p, fetch); err != nil {
				return err
			}
		}
		var b bytes.Buffer
		if err := cmdenv.WriteJSON(&b, r, ""); err != nil {
			return err
		}
		err := sink.Put(ctx, markOf(p), []byte(cmp.Or(r.Payer, e.Account)), bytes.TrimSuffix(b.Bytes(), []byte("\n")))
		if ctx.Err() != nil {
			return nil
		}
		return exit.LocalOr(err)
	})
}
