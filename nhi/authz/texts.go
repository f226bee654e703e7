package authz

// PolicyTexts returns the formatted Cedar of each policy of a set, by @id. It is empty if the set
// does not parse.
func PolicyTexts(set []byte) map[string]string {
	texts := make(map[string]string)
	for _, p := range parseSet(set, new(problems)) {
		texts[idOf(p)] = string(p.MarshalCedar())
	}
	return texts
}
