// Prints the public names of the compiled package, one per line: exports, their members and options, and the fields of wire types.
import ts from "typescript";

const entries = ["dist/index.d.ts", "dist/testing.d.ts"];
const program = ts.createProgram(entries, { module: ts.ModuleKind.NodeNext, strict: true, types: [] });
const checker = program.getTypeChecker();
/** @type {Set<string>} */
const names = new Set();

/**
 * Adds the members that the package declares for a type.
 * @param {string} path
 * @param {ts.Type} type
 * @param {number} depth the levels of members; -1 for a parameter, of which only the fields count
 */
function addMembers(path, type, depth) {
  for (const signature of [...type.getCallSignatures(), ...type.getConstructSignatures()]) {
    for (const [index, parameter] of signature.getParameters().entries()) {
      const options = checker.getTypeOfSymbol(parameter);
      if (depth >= 0) addMembers(`${path}(${index})`, options, -1);
    }
  }
  if (depth === 0) return;
  for (const member of (type.isUnion() ? type.types : [type]).flatMap((part) => part.getProperties())) {
    const declaration = member.declarations?.[0];
    if (!declaration || program.isSourceFileDefaultLibrary(declaration.getSourceFile())) continue;
    const name = checker.symbolToString(member);
    if (name.startsWith("#") || ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier) continue;
    names.add(`${path}.${name}`);
    if (depth > 0) addMembers(`${path}.${name}`, checker.getTypeOfSymbol(member), depth - 1);
  }
}

const exports = entries.flatMap((entry) => {
  const source = program.getSourceFile(entry);
  const index = source && checker.getSymbolAtLocation(source);
  if (!index) throw new Error(`${entry} is missing; compile the package first`);
  return checker.getExportsOfModule(index);
});
for (const exported of exports) {
  const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
  names.add(exported.name);
  addMembers(exported.name, checker.getDeclaredTypeOfSymbol(symbol), exported.name === "Wire" ? 2 : 1);
  if (symbol.flags & ts.SymbolFlags.Value && !exported.declarations?.some(ts.isTypeOnlyExportDeclaration)) {
    names.add(`typeof ${exported.name}`);
    addMembers(`typeof ${exported.name}`, checker.getTypeOfSymbol(symbol), 1);
  }
}
console.log([...names].sort().join("\n"));
