package sandbox

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Describe returns a claim in the API's form. Without payloads it omits the command, the statement,
// the reason and the names of secrets.
func Describe(snap *ledger.Snapshot, t ledger.Tenant, i *Info, payloads bool) (*cretov1.Sandbox, error) {
	return protoSandbox(snap, t, i, payloads)
}

// DescribeResources returns limits in the API's form.
func DescribeResources(r kind.Resources) *cretov1.SandboxResources {
	return &cretov1.SandboxResources{CpuMillis: r.CPU, MemoryBytes: r.Memory, Processes: r.Processes, DiskBytes: r.Disk}
}

// addSession completes the description of a session.
func addSession(p *cretov1.Sandbox, snap *ledger.Snapshot, t ledger.Tenant, i *Info, payloads bool) error {
	s := i.Session
	p.RootfsDigest = s.Template.Body.Digest[:]
	p.Session = &cretov1.SandboxSession{
		Resources: DescribeResources(s.Resources), Network: string(s.Network), CreatedNs: s.Created, StartedNs: s.Started, ExpiresNs: s.Expires,
		EndedNs: s.Ended, IdleTimeoutNs: s.Idle, TemplateIndex: s.Template.Index, ReceiptIndex: s.Receipt, Warm: s.Warm,
		EndReason: string(s.End), Samples: s.Samples, UnmeasuredNs: s.Unmeasured, Denials: s.Denials,
	}
	for _, q := range s.Used.Quantities() {
		p.Usage = append(p.Usage, &cretov1.Quantity{Meter: q.Meter, N: q.N})
	}
	if s.Run {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		counts := readRun(v, i.Claim).Counts
		p.Session.Run = &cretov1.SandboxRun{ModelCalls: counts.Calls, Requests: counts.Requests, Claims: counts.Claims}
		if cost, ok := CostOfRun(v, i.Claim); ok {
			p.Session.Run.Budget = string(cost.Budget)
			p.Session.Run.Cost = cost.settledText()
		}
		for _, token := range runTokens(v, i.Claim) {
			p.Session.Run.TokenDigests = append(p.Session.Run.TokenDigests, token[:])
		}
	}
	if !payloads {
		return nil
	}
	p.Reason, p.Session.Secrets = i.Reason, s.Secrets
	if s.Receipt == 0 {
		return nil
	}
	b, err := bodyOf(snap, t, s.Receipt, kind.DecodeBindBody)
	if errors.Is(err, ledger.ErrPruned) {
		return nil
	}
	if err == nil {
		p.Statement = b.Statement
	}
	return err
}
