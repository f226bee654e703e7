package delivery

import (
	"context"
	"math/rand/v2"
	"path/filepath"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/savedwork"
	"github.com/creto-systems/creto/sandbox/savedwork/savedworktest"
)

// The ways in which a run ends.
const (
	succeeds  = ""
	fails     = "an error or the timeout"
	denial    = "a denied push"
	stopped   = "a stop, a revocation or the node's shutdown"
	abandoned = "a lost command or login"
	crash     = "the node's crash"
)

var endings = []string{fails, denial, stopped, abandoned, crash}

// withEnding returns a sequence that ends in another way, and has a periodic save at some step.
func withEnding(q sequence, seed uint64) sequence {
	q.ending = endings[seed/5%uint64(len(endings))] // the flag depends on seed%5
	q.savedAfter = 1 + rand.New(rand.NewPCG(seed, 300)).IntN(len(q.steps))
	return q
}

// A modelNode saves and ends a run as the sandbox node does.
type modelNode struct {
	*Run
	*savedwork.Workspace
	savedworktest.Store
	ctx context.Context
}

func newModelNode(s *script, run *Run) *modelNode {
	sandbox := savedworktest.Sandbox(s.command(s.ctx, "", "git").Env)
	workspace := must(savedwork.Watch(s.ctx, savedwork.Config{Sandbox: sandbox, Dir: s.dir, Scratch: s.home, Cloned: true}))
	return &modelNode{Run: run, Workspace: workspace, ctx: s.ctx}
}

func (n *modelNode) save() {
	o := n.SaveOptions()
	o.Open = n.Open
	must(0, n.Save(n.ctx, o))
}

// denyPush has an approver deny the first thing that the program does.
func (n *modelNode) denyPush() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.denied = true
}

// end delivers what the ending allows. It then saves without a network, and fetches the result.
func (n *modelNode) end(o *outcome, finish *cretov1.FinishRunRequest) {
	switch {
	case o.flag == noDelivery, o.ending == stopped, o.ending == crash:
	case o.ending == abandoned:
		n.Abandon()
	default:
		finish.Succeeded = o.ending != fails
		o.response = await(func() (*cretov1.FinishRunResponse, error) { return n.Finish(finish), nil })
	}
	if o.ending != crash {
		o.host.fail(outage)
		n.save()
		o.promised = o.versions()
	}
	o.saved = filepath.Join(o.host.root, "saved")
	must(n.Unpack(o.saved))
}
