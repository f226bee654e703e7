package identity

import "github.com/creto-systems/creto/access/names"

func (identityView) NameKind() names.Kind { return names.Identity }
