package accesslist

import (
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
)

// signUps has a row for each workload that can sign up customers.
func (l *lister) signUps() (list []*control.Access) {
	granted := make(map[string]*control.Access)
	counter.Changes(l.view, []string{workload.KindBind, workload.KindUnbind}, func(link *control.Link, f *control.Facts) {
		switch {
		case link.Index >= l.End:
		case link.Kind == workload.KindBind && f.State == control.SignsUp:
			granted[f.Name] = &control.Access{
				Type: control.RoleAccess, Holder: f.Subject, Detail: "the workload " + f.Name + " " + control.SignUpText,
				Maker: f.Actor, Made: link.Time, Event: link.Index,
			}
		default:
			delete(granted, f.Name)
		}
	})
	for _, row := range granted {
		if row.Status = l.statusOf(row.Holder); row.Status != "" {
			list = append(list, row)
		}
	}
	return list
}
