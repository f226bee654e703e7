// Package apply runs handlers in the ways that the ledger does.
package apply

type Handler interface{ Decide() }

type Restorer interface{ Restored() }

type Kind struct {
	Handler Handler
	Gate    func()
	Hold    func() // Apply does not call it
}

type Log struct{ Kinds []Kind }

func (l *Log) Apply() {
	for _, k := range l.Kinds {
		k.Gate()
		k.Handler.Decide()
		if r, ok := k.Handler.(Restorer); ok {
			r.Restored()
		}
	}
}
