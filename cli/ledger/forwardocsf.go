package ledger

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/body"
	"github.com/creto-systems/creto/evidence/ocsf"
	"github.com/creto-systems/creto/nhi"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// runForwardOCSF forwards events to --file or --syslog.
func runForwardOCSF(ctx context.Context, env *cmdenv.Env, o *forwardOptions) error {
	if o.kafka.Cursor == "" {
		return exit.UsageError(errors.New("--cursor is required"), "pass a file that stores the position, such as --cursor siem.cursor")
	}
	tenant, err := o.log(env)
	if err != nil {
		return err
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, cl *creto.Client) (err error) {
		if _, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant[:]}); err != nil {
			return err // a wrong address is no outage to wait for
		}
		to, err := openDestination(ctx, env, o, tenant)
		if err != nil {
			return err
		}
		defer func() { err = cmp.Or(err, exit.LocalOr(to.Close())) }()
		events := make(chan *ocsf.Event)
		env.Infof("forwarding from index %d to %s", to.Next(), cmp.Or(o.file, o.syslog.Addr))
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return exit.LocalOr(ocsf.Deliver(ctx, to, events)) })
		g.Go(func() error {
			return o.follow(ctx, env, cl, tenant, to, "events have no body and no detail", func(p *cretov1.EventView, view eventView, _ bool) error {
				entry := ocsf.Entry{
					Tenant: tenant, Leaf: p.GetLeaf(), Payload: p.GetPayload(), Detail: p.GetDetail(), Suspect: p.GetSuspect(),
					BodyType: body.TypeOf(view.Kind), View: view,
				}
				if o.parameters && view.Kind == oversight.Request {
					var err error
					if entry.Addenda, entry.Masked, err = fetchAddenda(ctx, cl, tenant, p.GetIndex()); err != nil {
						return err
					}
				}
				e, err := ocsf.New(entry)
				if err != nil {
					return err
				}
				select {
				case events <- e:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
		})
		return g.Wait()
	})
}

// fetchAddenda returns the addenda of an event that are neither erased nor pruned, and copies of those
// with credentials.
func fetchAddenda(ctx context.Context, cl *creto.Client, tenant nhi.ID, index uint64) (addenda []nhi.Addendum, masked map[nhi.Digest][]byte, err error) {
	resp, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: index, WithAddenda: true, WithoutSignature: true})
	switch status.Code(err) {
	case codes.OutOfRange: // pruned
		return nil, nil, nil
	case codes.PermissionDenied:
		return nil, nil, &exit.Failure{Code: exit.Refused, Err: errors.New("--parameters needs the permission event.addenda")}
	}
	for _, p := range resp.GetEvent().GetAddenda() {
		a := nhi.Addendum{Data: p.GetData()}
		copy(a.Salt[:], p.GetSalt())
		addenda = append(addenda, a)
	}
	masked = make(map[nhi.Digest][]byte)
	for _, m := range resp.GetEvent().GetMaskedAddenda() {
		var digest nhi.Digest
		copy(digest[:], m.GetDigest())
		masked[digest] = m.GetData()
	}
	return addenda, masked, err
}

func openDestination(ctx context.Context, env *cmdenv.Env, o *forwardOptions, tenant nhi.ID) (ocsf.Destination, error) {
	if o.file != "" {
		f, err := ocsf.OpenFile(o.file, o.kafka.Cursor, tenant)
		return f, exit.LocalOr(err)
	}
	cfg := o.syslog
	cfg.Cursor, cfg.Tenant, cfg.Logf = o.kafka.Cursor, tenant, env.Infof
	s, err := ocsf.OpenSyslog(ctx, cfg)
	if errors.Is(err, ocsf.ErrConnect) {
		return nil, exit.LocalError(err, "check that --syslog is the receiver's TLS port, that --syslog-ca has its CA, and that it accepts --syslog-cert")
	}
	return s, exit.LocalOr(err)
}
