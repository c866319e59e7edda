package image

import (
	"context"
	"fmt"
	"path"
)

// BuildProgram compiles the program with a name as it is compiled for the driver's image.
func BuildProgram(ctx context.Context, repoRoot, name, output string) error {
	for _, build := range []goBuild{ownPrograms, toolkitHook, tryProgram} {
		for _, pkg := range build.packages {
			if path.Base(pkg) == name {
				build.what, build.packages = name, []string{pkg}
				return build.run(ctx, repoRoot, output, Options{})
			}
		}
	}
	return fmt.Errorf("the driver's image has no program %s", name)
}
