package protobuf

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/linker"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	// maxTokens limits the syntax trees of a schema and its imports, which are far larger than their text.
	maxTokens = 500_000
	// Options and declarations take about a kilobyte of memory each while they are compiled.
	maxOptionTokens = 100_000
	maxElements     = 50_000
	// maxDescriptorBytes limits the compiled files, in which each type name is written in full.
	maxDescriptorBytes = 2 * codec.MaxSourceBytes
	// maxImports limits the files in which the linker looks for one file's names.
	maxImports = 2000
	// maxNameBytes limits a qualified name, which the compiler copies for each element in its scope.
	maxNameBytes = 512
	// maxSteps limits the work in the parts of the libraries that are not linear. A step is about one name lookup.
	maxSteps           = 5_000_000
	comparisonsPerStep = 8
	tokensPerOption    = 3
)

var errTextTooLarge = fmt.Errorf("%w: its text is larger than %d bytes; split it into references", codec.ErrLimit, codec.MaxSchemaBytes)

func limitError(format string, args ...any) error {
	return fmt.Errorf("%w: %s", codec.ErrLimit, fmt.Sprintf(format, args...))
}

func checkSize(source codec.Source) error {
	size := len(source.Text)
	if size > codec.MaxSchemaBytes {
		return errTextTooLarge
	}
	for _, reference := range source.Imports {
		size += len(reference.Text)
	}
	if size > codec.MaxSourceBytes {
		return limitError("with its references, it is larger than %d bytes; remove unused ones", codec.MaxSourceBytes)
	}
	return nil
}

// schemaBudget counts what a schema and its imports have used.
type schemaBudget struct {
	tokens, brackets, elements int
	descriptorBytes            int
	optionTokens, steps        int64
	// widest is the size of the largest message or enum.
	widest int
}

// memoryBytes uses measured sizes.
func (b *schemaBudget) memoryBytes() int {
	return 16<<10 + 1200*b.elements + 400*int(b.optionTokens) + 6*b.descriptorBytes
}

func longNameError(name string) error {
	return limitError("the name that begins with %.60q is longer than %d bytes; shorten it", name, maxNameBytes)
}

// checkOptions counts the tokens in options before the compiler copies and interprets them.
func (b *schemaBudget) checkOptions(tree *ast.FileNode) (tokens int64, err error) {
	before := b.optionTokens
	add := func(node ast.Node, copies int) error {
		if b.optionTokens += int64(copies) * int64(node.End()-node.Start()+1); b.optionTokens > maxOptionTokens {
			return limitError("with its imports, it has more than %d tokens in options; remove some", maxOptionTokens)
		}
		return nil
	}
	err = ast.Walk(tree, &ast.SimpleVisitor{
		DoVisitOptionNode: func(node *ast.OptionNode) error { return add(node, 1) },
		DoVisitExtensionRangeNode: func(node *ast.ExtensionRangeNode) error {
			if node.Options == nil {
				return nil
			}
			// Each range gets its own copy of the options.
			copies := len(node.Ranges) - 1
			b.steps += int64(copies) * int64(len(tree.NodeInfo(node.Options).RawText()))
			return cmp.Or(add(node.Options, copies), b.checkSteps())
		},
	})
	return b.optionTokens - before, err
}

// checkDescriptor checks the limits that protect the linker and the printer.
func (b *schemaBudget) checkDescriptor(file *descriptorpb.FileDescriptorProto, imports linker.Files, optionTokens int64) error {
	searched := int64(1)
	for _, imported := range imports {
		if searched += countPublicPaths(imported, maxImports); searched > maxImports+1 {
			return limitError("it has more than %d imports, counting each path of public imports; remove some", maxImports)
		}
	}
	// The linker looks for a name in each enclosing scope of each imported file, and searches fields and enum values linearly.
	var deepest, linearSearches int64
	err := walk.DescriptorProtos(file, func(name protoreflect.FullName, element proto.Message) error {
		if len(name) > maxNameBytes {
			return longNameError(string(name))
		}
		scopes := int64(strings.Count(string(name), ".") + 1)
		deepest = max(deepest, scopes)
		switch element := element.(type) {
		case *descriptorpb.DescriptorProto:
			b.addType(len(element.Field), len(element.ReservedName)+len(element.ReservedRange)+len(element.ExtensionRange))
		case *descriptorpb.EnumDescriptorProto:
			b.addType(len(element.Value), len(element.ReservedName)+len(element.ReservedRange))
		case *descriptorpb.OneofDescriptorProto:
			linearSearches++
		case *descriptorpb.MethodDescriptorProto:
			b.steps += 2 * scopes * searched
		case *descriptorpb.FieldDescriptorProto:
			if element.TypeName != nil {
				b.steps += scopes * searched
			}
			if element.Extendee != nil {
				b.steps += scopes * searched
				linearSearches++
			}
		}
		if b.elements++; b.elements > maxElements {
			return limitError("with its imports, it has more than %d types, fields and enum values; remove unused ones", maxElements)
		}
		return nil
	})
	deepest = max(deepest, int64(strings.Count(file.GetPackage(), ".")+2))
	optionNames := optionTokens / tokensPerOption
	b.steps += optionNames*deepest*searched + (optionNames+linearSearches)*int64(b.widest)/comparisonsPerStep
	b.steps += searched * searched / comparisonsPerStep
	return cmp.Or(err, b.checkSteps())
}

// addType counts a message or an enum. Its fields or values are checked against each of its reservations.
func (b *schemaBudget) addType(members, reservations int) {
	b.elements += reservations
	b.widest = max(b.widest, members+reservations)
	b.steps += int64(members) * int64(reservations) / comparisonsPerStep
}

func (b *schemaBudget) checkCompiledSize(file *descriptorpb.FileDescriptorProto) error {
	if b.descriptorBytes += proto.Size(file); b.descriptorBytes > maxDescriptorBytes {
		return limitError("with its imports, it compiles to more than %d bytes; use shorter names", maxDescriptorBytes)
	}
	return nil
}

func (b *schemaBudget) checkSteps() error {
	if b.steps > maxSteps {
		return limitError("it is too complex to compile; use fewer imports and options, or smaller messages and enums")
	}
	return nil
}

// countPublicPaths counts a file and the paths of public imports from it, and stops beyond limit.
// The linker follows each path, so a few files that import each other publicly can take exponential time.
func countPublicPaths(file protoreflect.FileDescriptor, limit int64) int64 {
	count := int64(1)
	for imported := range each(file.Imports()) {
		if count > limit {
			break
		}
		if imported.IsPublic {
			count += countPublicPaths(imported.FileDescriptor, limit-count)
		}
	}
	return count
}
