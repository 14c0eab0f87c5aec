package declared

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// notGenerated has the methods and clauses of GORM that the random statements leave out, by reason.
var notGenerated = map[string]string{
	"only reads": "Count Find FindInBatches First FirstOrInit Last Pluck Row Rows Scan ScanRows Take",
	"runs raw SQL, which has no model and no messages": "Exec Raw",
	"runs no statement": "AddError AfterInitialize Apply BindVarTo Build Callback DB DataTypeOf " +
		"DefaultValueOf Explain Get Initialize InstanceGet Name QuoteTo ToSQL",
	"sets up the database": "AutoMigrate Migrator SetupJoinTable Use",
	"is what a generated method adds": "clause.GroupBy clause.Limit clause.OrderBy clause.Select " +
		"clause.Where clause.Values",
}

// A new version of GORM may have new ways to write. Each needs random statements, or a reason why not.
func TestEveryPartOfGORMIsGenerated(t *testing.T) {
	generator := read(t, "generator_test.go", "dimensions_test.go")
	var excused []string
	for _, names := range notGenerated {
		excused = append(excused, strings.Fields(names)...)
	}
	uses := map[string]string{} // how the generator uses each part
	for _, api := range []reflect.Type{
		reflect.TypeFor[*gorm.DB](), reflect.TypeFor[gorm.Interface[gadget]](),
		reflect.TypeFor[gorm.ChainInterface[gadget]](),
		reflect.TypeFor[gorm.SetCreateOrUpdateInterface[gadget]](),
		reflect.TypeFor[gorm.SetUpdateOnlyInterface[gadget]](),
	} {
		for method := range api.Methods() {
			uses[method.Name] = "." + method.Name + "("
		}
	}
	file, _ := runtime.FuncForPC(reflect.ValueOf(clause.And).Pointer()).FileLine(reflect.ValueOf(clause.And).Pointer())
	sources, err := filepath.Glob(filepath.Join(filepath.Dir(file), "*.go"))
	require.NoError(t, err)
	for _, m := range regexp.MustCompile(`func \(\w* ?\*?([A-Z]\w*)\) MergeClause`).FindAllStringSubmatch(read(t, sources...), -1) {
		uses["clause."+m[1]] = "clause." + m[1] + "{"
	}
	require.Contains(t, uses, "clause.OnConflict", "the source of GORM was not found")
	for name, use := range uses {
		assert.True(t, strings.Contains(generator, use) || slices.Contains(excused, name),
			"%s is neither generated nor in notGenerated", name)
	}
	for _, name := range excused {
		assert.Contains(t, uses, name, "GORM no longer has it")
	}
}

func read(t *testing.T, files ...string) (text string) {
	t.Helper()
	for _, file := range files {
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		text += string(content)
	}
	return text
}
