package natural

// TrueFirst is a comparison that orders what has a property before what lacks it.
func TrueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
