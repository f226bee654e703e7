package egress

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/sandbox/egress/effect"
	"github.com/creto-systems/creto/sandbox/egress/gitwire"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// keepAliveInterval keeps git from ending a push as stalled while its objects are sent.
const keepAliveInterval = 2 * time.Second

// An LFSSender sends a run's objects in Git LFS. Git would send them before its push, and so before the
// decision. The proxy therefore lets an object pass only while the sender has released it.
type LFSSender interface {
	// SendObjects uploads the objects of an allowed push, whose refs the host does not have yet.
	SendObjects(context.Context, runspec.Push) error
	// ReleasedTo returns the URLs of the repositories to which an object is being sent.
	ReleasedTo(id string) []string
	// HasObject reports whether SendObjects can find an object.
	HasObject(ctx context.Context, id string) bool
}

const notInClone = "creto egress: a run uploads only the objects in .git/lfs of its clone of --repo; commit the file there, and push from there"

// serveUpload forwards a run's upload of released objects. It lets git go on to its push without the others.
func (p *proxy) serveUpload(w http.ResponseWriter, req *http.Request, q question, upload *gitwire.LFSUpload) *refusal {
	s, sender := p.session, p.session.hooks.LFS
	isHeld := func(o gitwire.LFSObject) bool { return sender == nil || len(sender.ReleasedTo(o.ID)) == 0 }
	switch {
	case !slices.ContainsFunc(upload.Objects, isHeld):
		if q.effect == effect.Write && s.isReleasedTo(q, upload.Objects) {
			q.effect = effect.Upload
		}
		return p.forward(w, req, q)
	case !upload.IsBatch:
		no := deny(rulePush, "a Git LFS object leaves a run only with an allowed push; use git push")
		s.refuse(s.rules.Load(), q, no)
		return no
	}
	for i, o := range upload.Objects {
		if sender == nil || !o.HasValidID() || !sender.HasObject(req.Context(), o.ID) {
			upload.Objects[i].Error = &gitwire.LFSError{Code: http.StatusForbidden, Message: notInClone}
		}
	}
	gitwire.SkipObjects(w, upload.Objects)
	return nil
}

// isReleasedTo reports whether some objects are all being sent to the repository of a request.
func (s *Session) isReleasedTo(q question, objects []gitwire.LFSObject) bool {
	isTarget := func(url string) bool { return q.repository != "" && parseRepository(url).is(q.endpoint, q.repository) }
	isForAnother := func(o gitwire.LFSObject) bool { return !slices.ContainsFunc(s.hooks.LFS.ReleasedTo(o.ID), isTarget) }
	return len(objects) > 0 && !slices.ContainsFunc(objects, isForAnother)
}

// sendObjects has the objects of an allowed push arrive before its refs, as GitLab demands. If they do
// not, it ends the push, because nobody could check its commits out.
func (s *Session) sendObjects(ctx context.Context, q question, e *toolcheck.Execution) *refusal {
	if s.hooks.LFS == nil {
		return nil
	}
	err := q.push.KeepAlive(keepAliveInterval, func() error { return s.hooks.LFS.SendObjects(ctx, q.push.arguments) })
	if err == nil {
		return nil
	}
	s.abortPush(q, e, cmp.Or(ctx.Err(), err))
	return deny(rulePush, "nothing was pushed: %v", err)
}
