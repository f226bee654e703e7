package savedwork

// SetLimit replaces MaxSize.
func (w *Workspace) SetLimit(bytes int64) { w.limit = bytes }
