package channel

import "github.com/creto-systems/creto/nhi"

const (
	// KindCheckpointMail is the event with which a voter queues the day's checkpoint for auditors.
	KindCheckpointMail = "checkpoint.mail"
	// MaxCheckpointRecipients bounds one such event.
	MaxCheckpointRecipients = 32
)

// CheckpointMailBody is the body of KindCheckpointMail.
type CheckpointMailBody struct {
	To []nhi.ID `cbor:"1,keyasint"`
}
