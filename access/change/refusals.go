package change

import (
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Refusals returns the results that some events would get, by their positions, if [Sender.Send] failed
// because the ledger would refuse them. None of the request's events is recorded. The others can be
// sent again.
func Refusals(err error, events int) map[int]*creto.Result {
	refusals := make(map[int]*creto.Result)
	for _, detail := range status.Convert(err).Details() {
		p, ok := detail.(*cretov1.Result)
		if !ok || p.GetIndex() >= uint64(events) {
			continue
		}
		if r, err := creto.ResultOf(p, "sequenced"); err == nil && r.Err() != nil {
			r.Index, refusals[int(p.GetIndex())] = 0, r // it has no leaf
		}
	}
	return refusals
}
