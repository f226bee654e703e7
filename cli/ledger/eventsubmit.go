package ledger

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence/body"
	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newEventSubmitCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		kind, body, envelope, sign string
		addenda                    []string
		id                         string
		published                  bool
	}
	c := &cobra.Command{
		Use: "submit", Short: "Sign and submit one event, or submit a signed envelope",
		Long: `Sign an event with the --as identity and submit it, or submit an already signed envelope with
--envelope. Most event kinds also have their own command, such as creto usage add.

--body takes JSON with the field names that creto event get shows, or field numbers. Strings that
start with "hex:" or "id:" are decoded as bytes.

--sign FILE saves the envelope instead of submitting it. Addenda are saved in FILE.addenda, which
--envelope reads automatically.

An event with a given --id takes effect at most once. Repeating the command returns the original
result. Reusing the ID for a different event, or for any event with addenda, is a conflict. Each
run signs different bytes, and the ledger records the first such mismatch, so scripts should sign
once with --sign and retry with --envelope. The ledger forgets an ID when its event leaves the nodes.`,
		Example: `  creto event submit --agent bot --kind usage --body '{"quantities": {"tokens": 3}}'
  creto event submit --agent bot --kind usage --body @usage.json --sign usage.envelope
  creto event submit --envelope usage.envelope`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.envelope != "" {
				return submitEnvelope(c.Context(), env, o.envelope, o.published)
			}
			if o.kind == "" {
				return exit.UsageError(errors.New("missing event kind"), "pass --kind, or submit a signed envelope with --envelope")
			}
			raw, err := jsonBody(env, o.kind, o.body)
			if err != nil {
				return err
			}
			var opts []creto.EventOption
			for _, name := range o.addenda {
				b, err := env.ReadBytes(name, nhi.MaxAddendumBytes)
				if err != nil {
					return exit.LocalError(fmt.Errorf("read addendum: %w", err))
				}
				opts = append(opts, creto.WithAddendum(b))
			}
			if o.id != "" {
				var id [16]byte
				n, err := cmdenv.DecodeHex(id[:], o.id)
				if err != nil || n != len(id) {
					return exit.UsageError(fmt.Errorf("--id %q is not 32 hexadecimal digits", o.id))
				}
				opts = append(opts, creto.WithID(id))
			}
			if o.published {
				opts = append(opts, creto.UntilPublished())
			}
			if o.sign == "" {
				return signing.Act(c.Context(), env, signing.ByActor, func(ctx context.Context, w *signing.Actor) error { return submitOne(ctx, env, w, o.kind, raw, opts) })
			}
			return signing.Act(c.Context(), env, signing.ByActor, func(_ context.Context, w *signing.Actor) error {
				s, err := w.Sign(o.kind, raw, opts...)
				if err != nil {
					return err
				}
				envelope, err := s.Envelope.Encode()
				if err != nil {
					return err
				}
				if err := writeAddenda(o.sign, s.Addenda); err != nil {
					return err
				}
				if err := durable.CreateFile(o.sign, envelope); err != nil {
					return exit.LocalError(fmt.Errorf("write envelope: %w", err))
				}
				env.Infof("signed envelope written to %s", o.sign)
				if len(s.Addenda) > 0 {
					env.Infof("addenda written to %s; keep this file with the envelope", o.sign+addendaSuffix)
				}
				return nil
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.kind, "kind", "", "event kind")
	f.StringVar(&o.body, "body", "{}", "JSON, or @FILE, or @- for stdin")
	f.StringArrayVar(&o.addenda, "addendum", nil, "file to attach as erasable personal or large data (repeatable)")
	f.StringVar(&o.id, "id", "", "idempotency key, 32 hexadecimal digits (default: random)")
	f.StringVar(&o.sign, "sign", "", "save the signed envelope to this file instead of submitting it")
	f.StringVar(&o.envelope, "envelope", "", "submit the signed envelope in this file")
	f.BoolVar(&o.published, "published", false, "wait until a published checkpoint includes the event")
	return c
}

// jsonBody turns JSON (or @FILE) into the body of a kind's event.
func jsonBody(env *cmdenv.Env, kind, text string) ([]byte, error) {
	raw := []byte(text)
	if name, ok := strings.CutPrefix(text, "@"); ok {
		b, err := env.ReadJSON(name, nhi.MaxPayloadBytes)
		if err != nil {
			return nil, exit.LocalError(fmt.Errorf("read body: %w", err))
		}
		raw = b
	}
	b, err := body.FromJSON(kind, raw)
	if err != nil {
		return nil, exit.UsageError(err)
	}
	return b, nil
}

// addendaSuffix ends the name of the file in which an envelope's addenda wait.
const addendaSuffix = ".addenda"

// savedAddendum is one line of such a file.
type savedAddendum struct {
	Salt []byte `json:"salt"`
	Data []byte `json:"data"`
}

// writeAddenda writes the addenda of a lone event beside its envelope; none are no file.
func writeAddenda(envelope string, all [][]nhi.Addendum) error {
	if len(all) == 0 {
		return nil
	}
	var saved []savedAddendum
	for _, d := range all[0] {
		saved = append(saved, savedAddendum{d.Salt[:], d.Data})
	}
	text, err := json.MarshalIndent(saved, "", "  ")
	if err == nil {
		err = durable.CreateFile(envelope+addendaSuffix, append(text, '\n'))
	}
	if err != nil {
		return exit.LocalError(fmt.Errorf("write addenda: %w", err))
	}
	return nil
}

// readAddenda reads what writeAddenda has written; without a file there are none. Whether they are those of the event, the node
// decides by their digests.
func readAddenda(envelope string) ([][]nhi.Addendum, error) {
	if envelope == "-" {
		return nil, nil
	}
	text, err := boundedfile.Read(envelope+addendaSuffix, 2*nhi.MaxAddenda*nhi.MaxAddendumBytes)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read addenda: %w", err)
	}
	var saved []savedAddendum
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&saved); err != nil {
		return nil, fmt.Errorf("read addenda: %w", err)
	}
	list := make([]nhi.Addendum, len(saved))
	for i, s := range saved {
		if len(s.Salt) != len(list[i].Salt) {
			return nil, fmt.Errorf("read addenda: salt is %d bytes, expected 16", len(s.Salt))
		}
		list[i] = nhi.Addendum{Salt: [16]byte(s.Salt), Data: s.Data}
	}
	return [][]nhi.Addendum{list}, nil
}

// submitOne signs and submits one event. If its id was used before for the same, the answer is the first one's.
func submitOne(ctx context.Context, env *cmdenv.Env, w *signing.Actor, kind string, body []byte, opts []creto.EventOption) error {
	s, err := w.Sign(kind, body, opts...)
	if err != nil {
		return err
	}
	out, err := w.Send(ctx, s)
	if err != nil {
		return err
	}
	r := out[0]
	if r.State == creto.StateConflict {
		if first, ok := firstAnswer(ctx, w, s.Envelope.Payloads[0], r.Index); ok {
			env.Infof("this event was already submitted with the same ID; showing the original result")
			r = first
		}
	}
	if r.Err() != nil {
		return &creto.RefusedError{Kind: kind, Result: r}
	}
	return env.PrintObject(signing.SubmittedOf(r))
}

func submitEnvelope(ctx context.Context, env *cmdenv.Env, path string, published bool) error {
	raw, err := env.ReadBytes(path, nhi.MaxAnyEnvelopeBytes)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read envelope: %w", err))
	}
	envelope, err := nhi.DecodeEnvelope(raw)
	if err != nil {
		return exit.LocalError(fmt.Errorf("read envelope: %w", err))
	}
	addenda, err := readAddenda(path)
	if err != nil {
		return exit.LocalError(err)
	}
	ev, err := nhi.DecodeEvent(envelope.Payloads[0])
	if err != nil {
		return exit.LocalError(fmt.Errorf("read envelope: %w", err))
	}
	req := &cretov1.SubmitRequest{Tenant: ev.Tenant[:], Envelopes: []*cretov1.Envelope{(&creto.Signed{Envelope: envelope, Addenda: addenda}).Message()}}
	if published {
		req.Wait = cretov1.Height_HEIGHT_PUBLISHED
	}
	return env.Call(ctx, func(ctx context.Context, c *creto.Client) error {
		out, err := c.Submit(ctx, req)
		if err != nil {
			return err
		}
		if len(out) == 1 {
			if err := out[0].Err(); err != nil {
				return err
			}
			return env.PrintObject(signing.SubmittedOf(out[0]))
		}
		if err := cmdenv.PrintList(env, cmdenv.Map(out, signing.SubmittedOf)); err != nil {
			return err
		}
		for _, r := range out {
			if err := r.Err(); err != nil {
				return err
			}
		}
		return nil
	})
}
