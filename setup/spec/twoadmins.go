package spec

// WantsTwoAdmins reports whether the file asks for the rule of two admins, which is the default.
func (f *File) WantsTwoAdmins() bool { return f.TwoAdmins == nil || *f.TwoAdmins }

func (f *File) validateTwoAdmins() error {
	const key = "two_admins"
	switch {
	case f.doc.IsEmpty(key):
		return f.ErrorAt(key, "write true or false")
	case f.TwoAdmins != nil && *f.TwoAdmins && len(f.Admins) < 2:
		return f.ErrorAt(key, "this needs at least two people in admins, and better three")
	}
	return nil
}

// adviseThirdAdmin adds a note, not a warning, because the file means what it says and --strict must accept it.
func (p *preflight) adviseThirdAdmin() {
	if p.WantsTwoAdmins() && len(p.Admins) == 2 {
		const advice = "with only two admins, protected changes wait while one is away or has lost their passkey; add a third"
		p.notes = append(p.notes, p.ErrorAt("admins", advice).Error())
	}
}
