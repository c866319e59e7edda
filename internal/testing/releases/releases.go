// Package releases is the one list of released commits, for the checks of compatibility and of upgrades.
package releases

// Commits returns them, the newest first.
func Commits() []string {
	return []string{"dd9c006", "983f799", "d702ba0", "2a0c06d", "27d9588", "9fb8d10", "e74c5e7", "92dca42", "606a82f", "853ff05", "5202e85", "4ecf7c2", "b1efb4c"}
}
