package cost

import (
	"cmp"
	"slices"

	"github.com/creto-systems/creto/meter/price"
)

// name is that of an account or a link.
type name interface {
	comparable
	String() string
}

// tree adds up amounts from each node to all above it. The zero id is above the first ones.
type tree[ID name] struct {
	nodes map[place[ID]]*node[ID]
	top   []*node[ID]
}

// place tells apart the nodes of an account that had several parents.
type place[ID name] struct {
	above *node[ID]
	id    ID
}

type node[ID name] struct {
	id, parent    ID
	depth         int
	direct, total price.Decimal
	usage         ModelUsage // with those below
	above         *node[ID]
	below         []*node[ID]
}

func newTree[ID name]() *tree[ID] { return &tree[ID]{nodes: make(map[place[ID]]*node[ID])} }

// add counts an amount at the end of a path, which leads from the top down.
func (t *tree[ID]) add(path []ID, amount price.Decimal, usage ModelUsage) {
	var above *node[ID]
	for i, id := range path {
		n := t.nodes[place[ID]{above, id}]
		if n == nil {
			n = &node[ID]{id: id, depth: i, above: above}
			t.nodes[place[ID]{above, id}] = n
			if above == nil {
				t.top = append(t.top, n)
			} else {
				n.parent, above.below = above.id, append(above.below, n)
			}
		}
		n.total, n.usage, above = n.total.Add(amount), n.usage.plus(usage), n
	}
	above.direct = above.direct.Add(amount)
}

// list returns each node before those below it, the dearest first.
func (t *tree[ID]) list() (rows []*node[ID]) {
	walk(t.top, func(n *node[ID]) { rows = append(rows, n) })
	return rows
}

func walk[ID name](list []*node[ID], fn func(n *node[ID])) {
	slices.SortFunc(list, func(a, b *node[ID]) int {
		switch {
		case b.total.Less(a.total):
			return -1
		case a.total.Less(b.total):
			return 1
		}
		return cmp.Compare(a.id.String(), b.id.String())
	})
	for _, n := range list {
		fn(n)
		walk(n.below, fn)
	}
}
