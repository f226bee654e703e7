package admission

import "time"

// Refusal says why a call does not get in. Nothing was done for it, so it can be sent again.
type Refusal struct {
	Message string        // for the caller
	Hint    string        // what the caller can do
	Full    bool          // a bound of this node or tenant is reached: back off
	After   time.Duration // when to try again; 0: after the usual delay
}

func (r *Refusal) Error() string { return r.Message }

var (
	errCrowded   = &Refusal{Full: true, Message: "this node is at its request capacity", Hint: "retry after the delay, or use another node"}
	errManyCalls = &Refusal{Full: true, Message: "too many calls at once", Hint: "retry after other calls finish"}
	errSlowBody  = &Refusal{Message: "timed out reading the request", Hint: "send it again"}
	errDraining  = &Refusal{Message: "this node is being drained", Hint: "continue on another node", After: time.Millisecond}
)
