package rules

// A formula is a Boolean function, as a node of a diagram. Equal functions are equal formulas.
type formula int32

const (
	never formula = iota
	always
)

// branch is the formula "if variable then high else low". Its children have lower variables.
type branch struct {
	variable  int32
	low, high formula
}

// diagram is a reduced, ordered binary decision diagram with a limit on its work.
type diagram struct {
	branches  []branch // by formula
	unique    map[branch]formula
	chosen    map[[3]formula]formula
	variables int32
	steps     int // that are left; once it is negative, all results are meaningless
}

func newDiagram(steps int) *diagram {
	return &diagram{
		branches: make([]branch, always+1),
		unique:   make(map[branch]formula),
		chosen:   make(map[[3]formula]formula),
		steps:    steps,
	}
}

// spend reports whether that many steps were left.
func (d *diagram) spend(steps int) bool {
	d.steps -= steps
	return d.steps >= 0
}

func (d *diagram) newVariable() formula {
	d.variables++
	return d.intern(branch{d.variables, never, always})
}

func (d *diagram) intern(b branch) formula {
	if b.low == b.high {
		return b.low
	}
	f, found := d.unique[b]
	if !found {
		f = formula(len(d.branches))
		d.branches = append(d.branches, b)
		d.unique[b] = f
	}
	return f
}

func (d *diagram) not(f formula) formula    { return d.choose(f, never, always) }
func (d *diagram) and(f, g formula) formula { return d.choose(f, g, never) }
func (d *diagram) or(f, g formula) formula  { return d.choose(f, always, g) }

// choose returns the formula "if test then yes else no".
func (d *diagram) choose(test, yes, no formula) formula {
	switch {
	case !d.spend(1):
		return never
	case test == always || yes == no:
		return yes
	case test == never:
		return no
	case yes == always && no == never:
		return test
	}
	key := [3]formula{test, yes, no}
	if f, found := d.chosen[key]; found {
		return f
	}
	top := max(d.branches[test].variable, d.branches[yes].variable, d.branches[no].variable)
	t, y, n := d.split(test, top), d.split(yes, top), d.split(no, top)
	f := d.intern(branch{top, d.choose(t.low, y.low, n.low), d.choose(t.high, y.high, n.high)})
	d.chosen[key] = f
	return f
}

// split returns what a formula is for each value of a variable that is not below its own.
func (d *diagram) split(f formula, variable int32) branch {
	if b := d.branches[f]; b.variable == variable {
		return b
	}
	return branch{variable, f, f}
}
