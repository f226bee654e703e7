package server

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/publish"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
)

// witnessFile keeps what the witnesses have cosigned last.
const witnessFile = datadir.LocalDir + "/witnesses.cbor"

// openWitness reads the policy of witnesses, where there is one, and what they have cosigned before.
func (s *Server) openWitness() error {
	if s.cfg.Witness.Policy == "" {
		return nil
	}
	b, err := boundedfile.Read(s.cfg.Path(s.cfg.Witness.Policy), verify.MaxTrustSize)
	if err != nil {
		return fmt.Errorf("read policy of witnesses: %w", err)
	}
	if s.policy, err = witness.ParsePolicy(textfile.EndLine(storedtext.Decode(b))); err != nil {
		return err
	}
	s.witness, err = witness.New(witness.Config{
		Cluster: s.identity.Genesis.Cluster, Policy: s.policy, Spine: spineOf{s}, Path: s.cfg.Path(witnessFile), Share: s.shareWitnessed,
		Now: s.clock.Now, Logger: s.log, Interval: s.cfg.Witness.Interval, Refresh: s.cfg.Witness.Refresh,
	})
	return err
}

// holdUp says why this node must neither seal nor sign.
func (s *Server) holdUp() error {
	if s.witness == nil {
		return nil
	}
	return s.witness.Hold()
}

// checkpoint is the newest published checkpoint with the witnesses' lines over it, as far as there are any.
func (s *Server) checkpoint() (publish.Height, []byte) {
	h, note := s.publisher.Checkpoint()
	if s.witness == nil || note == nil {
		return h, note
	}
	return h, s.witness.Cosigned(h.Size, note)
}

// witnessed is the newest checkpoint that the witnesses have cosigned; its note is nil before the first, and without witnesses.
func (s *Server) witnessed() witness.Head {
	if s.witness == nil {
		return witness.Head{}
	}
	return s.witness.Witnessed()
}

// spineOf is what the witnesses are told about.
type spineOf struct{ s *Server }

func (p spineOf) Leading() bool  { return p.s.raft.Leading() }
func (p spineOf) Sealed() uint64 { return p.s.published.Sealed().Size }

func (p spineOf) Root(size uint64) (nhi.Digest, error) { return p.s.published.SpineRoot(size) }

func (p spineOf) Published() witness.Head {
	h, note := p.s.publisher.Checkpoint()
	return witness.Head{Size: h.Size, Root: h.Root, Note: note}
}

func (p spineOf) Consistency(from, to uint64) ([]nhi.Digest, error) {
	snap, err := p.s.ledger.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	return snap.Consistency(ledger.SpineSlot, from, to)
}

func (p spineOf) Endorse(n *verify.Note) error {
	t, err := p.s.Trust()
	if err != nil {
		return err
	}
	_, err = t.Endorse(n)
	return err
}

// shareWitnessed hands a checkpoint to every other voter.
func (s *Server) shareWitnessed(ctx context.Context, note []byte) error {
	ctx, cancel := context.WithTimeout(ctx, proposeWait)
	defer cancel()
	var g errgroup.Group
	for _, p := range s.peers() {
		g.Go(func() error {
			cc, err := s.conns.to(p.ID())
			if err != nil {
				return err
			}
			_, err = cretov1.NewNodeServiceClient(cc).Witnessed(ctx, &cretov1.WitnessedRequest{Note: note})
			return err
		})
	}
	return g.Wait()
}

// Witnessed takes a checkpoint that witnesses have cosigned.
func (n *nodeService) Witnessed(_ context.Context, req *cretov1.WitnessedRequest) (*cretov1.WitnessedResponse, error) {
	if n.s.witness == nil {
		return &cretov1.WitnessedResponse{}, nil // this node has no policy that says whom to believe
	}
	err := n.s.witness.Receive(req.GetNote())
	if errors.Is(err, witness.ErrNotWitnessed) {
		return nil, &Error{Kind: KindUnavailable, Message: "checkpoint does not count here, or not yet", Cause: err}
	}
	if err != nil {
		return nil, err
	}
	return &cretov1.WitnessedResponse{}, nil
}

// witnessStatus says how the witnesses are doing, in the order of the policy.
func (s *Server) witnessStatus() []*cretov1.WitnessStatus {
	if s.witness == nil {
		return nil
	}
	status := s.witness.Status()
	var out []*cretov1.WitnessStatus
	for _, w := range s.policy.Witnesses {
		t := status[w.Name]
		m := &cretov1.WitnessStatus{Name: w.Name, Size: t.Size, Failures: uint32(t.Failures)}
		if t.Err != nil {
			m.Problem = t.Err.Error()
		}
		out = append(out, m)
	}
	return out
}

// waitWitnessed returns when a leaf is under a checkpoint that the witnesses have cosigned.
func (s *Server) waitWitnessed(ctx context.Context, tenant nhi.ID, index uint64) error {
	if s.witness == nil {
		return errNoWitnesses
	}
	if err := s.waitPublished(ctx, tenant, index); err != nil {
		return err
	}
	epoch, err := s.sealedEpoch(tenant, index)
	if err != nil {
		return err
	}
	return s.witness.WaitWitnessed(ctx, epoch)
}

// witnessedAnchor returns the checkpoint that witnessed proofs end in.
func (s *Server) witnessedAnchor() (ledger.Anchor, error) {
	if s.witness == nil {
		return ledger.Anchor{}, errNoWitnesses
	}
	h := s.witnessed()
	if h.Note == nil {
		return ledger.Anchor{}, errNotPublished
	}
	return ledger.Anchor{Size: h.Size, Note: h.Note}, nil
}

// preferWitnessed returns the witnessed checkpoint if it proves a period complete, and at otherwise. On a
// busy cluster, no witness has cosigned the newest one.
func preferWitnessed(snap *ledger.Snapshot, at ledger.Anchor, witnessed witness.Head, periodEnd int64) ledger.Anchor {
	if witnessed.Note == nil || witnessed.Size >= at.Size || periodEnd == 0 {
		return at
	}
	if _, last, err := snap.SpineLeaf(witnessed.Size); err != nil || last.Time < periodEnd {
		return at
	}
	return ledger.Anchor{Size: witnessed.Size, Note: witnessed.Note}
}

var errNoWitnesses = &Error{Kind: KindInvalid, Message: "this node has no witness policy", Hint: "omit witnessed, or configure witness.policy on the nodes"}
