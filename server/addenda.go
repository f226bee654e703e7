package server

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// checkAddendumSizes refuses a request with an addendum above nhi.MaxAddendumBytes, unless it is the
// one that largeAddendum names. The API's definition cannot express that exception.
func checkAddendumSizes(request proto.Message, largeAddendum func(*nhi.Event) nhi.Digest) error {
	var envelopes []*cretov1.Envelope
	switch m := request.(type) {
	case *cretov1.SubmitRequest:
		envelopes = m.GetEnvelopes()
	case interface{ GetEnvelope() *cretov1.Envelope }:
		envelopes = append(envelopes, m.GetEnvelope())
	}
	for i, e := range envelopes {
		mayBeLarge := func(event, n int) bool {
			if event >= len(e.GetPayloads()) {
				return false
			}
			ev, err := nhi.DecodeEvent(e.GetPayloads()[event])
			return err == nil && n < len(ev.Addenda) && ev.Addenda[n] != nhi.Digest{} && ev.Addenda[n] == largeAddendum(ev)
		}
		for event, addenda := range e.GetAddenda() {
			for n, a := range addenda.GetItems() {
				if len(a.GetData()) > nhi.MaxAddendumBytes && !mayBeLarge(event, n) {
					return &Error{Kind: KindInvalid, Message: fmt.Sprintf(
						"validation error: envelopes[%d].addenda[%d].items[%d].data: must be at most %d bytes", i, event, n, nhi.MaxAddendumBytes)}
				}
			}
		}
	}
	return nil
}

// largeAddendum returns the digest of the event's addendum that may be large at the active feature
// level, or zero.
func (s edgeState) largeAddendum(ev *nhi.Event) nhi.Digest {
	v, release, err := s.View(nhi.ID{})
	if err != nil {
		return nhi.Digest{}
	}
	defer release()
	k, _ := s.Kind(ev.Kind)
	return k.LargeAddendumOf(v, ev)
}
