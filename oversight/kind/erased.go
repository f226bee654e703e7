package kind

// ErasedArgumentsPolicy is the policy name in the refusal of a claim whose arguments were erased.
const ErasedArgumentsPolicy = "arguments-erased"

// ErasedArgumentsHint returns the remedy for a refusal by these policies if its cause is an erasure,
// and "" otherwise.
func ErasedArgumentsHint(policies []string) string {
	if len(policies) != 1 || policies[0] != ErasedArgumentsPolicy {
		return ""
	}
	return "the action's arguments were erased; request it again with a new idempotency key"
}
