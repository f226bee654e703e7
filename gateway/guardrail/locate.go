package guardrail

import (
	"context"

	"github.com/creto-systems/creto/gateway/wire"
)

// locate names the part of a request that made the service refuse entries. An answer does not say
// which, so locate asks again about halves. If no part alone is refused, or the time runs out, it
// names a range of parts.
func (s *Service) locate(ctx context.Context, p *Prompt, entries []wire.Entry) string {
	var starts []int // of each part in entries
	for i, e := range entries {
		if i == 0 || e.Part != entries[i-1].Part {
			starts = append(starts, i)
		}
	}
	from, to := 0, len(starts)
	starts = append(starts, len(entries))
	refused := entries // the fewest that the service is known to refuse
	for {
		if to-from == 1 && starts[to]-starts[from] == len(refused) {
			return refused[0].Part
		}
		middle := max((from+to)/2, from+1)
		half := entries[starts[from]:starts[middle]]
		r, err := s.ask(ctx, p, half)
		switch {
		case err != nil, r.Verdict == Passed && middle == to:
			return "the parts from " + refused[0].Part + " to " + refused[len(refused)-1].Part
		case r.Verdict == Passed:
			from = middle
		default:
			to, refused = middle, half
		}
	}
}
