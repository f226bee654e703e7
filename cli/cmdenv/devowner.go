package cmdenv

// DevOwnerKey returns the key file of dev-owner if the settings are those of a development cluster
// and name no signer. Otherwise it returns "".
func (s *Settings) DevOwnerKey() string {
	switch {
	case s.As != "":
		return ""
	case s.Ready != nil && s.Ready.Test:
		return s.Ready.OwnerKey
	case s.fromDevEnv():
		return s.Values["owner"]
	}
	return ""
}
