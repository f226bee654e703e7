package spec

// WantsTwoAdmins reports whether the file asks for the rule of two admins.
func (f *File) WantsTwoAdmins() bool { return f.TwoAdmins != nil && *f.TwoAdmins }

func (f *File) validateTwoAdmins() error {
	const key = "two_admins"
	switch {
	case f.doc.IsEmpty(key): // it would count as a removed key, which turns the rule off
		return f.ErrorAt(key, "write true or false")
	case !f.WantsTwoAdmins():
	case len(f.Admins) < 2:
		return f.ErrorAt(key, "this needs at least two people in admins, and better three")
	}
	return nil
}

// adviseThirdAdmin adds a note, not a warning, because the file means what it says and --strict must accept it.
func (p *preflight) adviseThirdAdmin() {
	if p.WantsTwoAdmins() && len(p.Admins) == 2 {
		const advice = "with only two admins, protected changes wait while one is away or has lost their passkey; add a third to admins"
		p.notes = append(p.notes, p.ErrorAt("two_admins", advice).Error())
	}
}
