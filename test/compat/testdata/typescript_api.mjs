// @ts-check
// Prints the incompatible changes between versions of a TypeScript package.
//
// Usage: node typescript_api.mjs NODE_MODULES RELEASED CURRENT [RELEASED CURRENT ...]
//
// Each version is a directory with package.json, tsconfig.json and src. The output is a
// JSON array with one list of changes for each pair.
//
// The compiler's assignability is not enough: it accepts the removal of an optional property or of a
// trailing parameter, and rejects any class with a private field. So this walks both types.

import { createRequire } from "node:module";
import path from "node:path";

const [modules, ...roots] = process.argv.slice(2).map((arg) => path.resolve(arg));
/** @type {typeof import("typescript")} */
const ts = createRequire(modules + path.sep)("typescript");

/** @typedef {import("typescript").Type} Type */
/** @typedef {import("typescript").Symbol} Symbol */
/** @typedef {import("typescript").Signature} Signature */

/** @type {Map<string, string>} the declaration files of all versions, by path */
const declarations = new Map();
/** @type {Map<string, import("typescript").SourceFile | undefined>} */
const parsed = new Map();

/**
 * Creates a program that can read the emitted declarations. Programs share their parsed files.
 * @param {string[]} files
 * @param {import("typescript").CompilerOptions} options
 */
function compile(files, options) {
  const host = ts.createCompilerHost(options);
  const { readFile, fileExists, getSourceFile } = host;
  host.readFile = (name) => declarations.get(name) ?? readFile(name);
  host.fileExists = (name) => declarations.has(name) || fileExists(name);
  host.directoryExists = undefined;
  host.getSourceFile = (name, ...rest) => {
    if (!parsed.has(name)) parsed.set(name, getSourceFile(name, ...rest));
    return parsed.get(name);
  };
  return ts.createProgram(files, { ...options, typeRoots: [path.join(modules, "@types")] }, host);
}

/**
 * Emits the declarations that a version would publish, and returns its compiler options.
 * @param {string} root
 */
function emit(root) {
  const { config } = ts.readConfigFile(path.join(root, "tsconfig.json"), ts.sys.readFile);
  const { fileNames, options } = ts.parseJsonConfigFileContent(config, ts.sys, root);
  const program = compile(fileNames, { ...options, outDir: path.join(root, "dist"), emitDeclarationOnly: true, noCheck: true });
  if (program.emit(undefined, (name, text) => declarations.set(name, text)).emitSkipped) {
    throw new Error(`cannot emit the declarations of ${root}`);
  }
  return options;
}

/** Returns the declaration files that package.json exports. @param {string} root */
const entryPoints = (root) => Object.values(ts.readConfigFile(path.join(root, "package.json"), ts.sys.readFile).config.exports)
  .map(({ types }) => path.join(root, types));
const [options] = [...new Set(roots)].map(emit);
const program = compile(roots.flatMap(entryPoints), options);
const checker = program.getTypeChecker();

/**
 * Returns what an entry point exports, by name. `isValue` is false if only the type can be imported.
 * @param {string} entryPoint
 */
function exportsOf(entryPoint) {
  const file = program.getSourceFile(entryPoint);
  const module = file && checker.getSymbolAtLocation(file);
  if (!module) throw new Error(`${entryPoint} exports nothing`);
  const values = checker.getTypeOfSymbol(module);
  return new Map(checker.getExportsOfModule(module).map((s) => [s.name, {
    symbol: s.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(s) : s,
    isValue: !!checker.getPropertyOfType(values, s.name) && !isTypeOnly(s),
  }]));
}

/** @param {Symbol | undefined} symbol @returns {boolean} */
function isTypeOnly(symbol) {
  if (!symbol || !(symbol.flags & ts.SymbolFlags.Alias)) return false;
  return !!symbol.declarations?.some(ts.isTypeOnlyImportOrExportDeclaration) || isTypeOnly(checker.getImmediateAliasedSymbol(symbol));
}

/** @param {string} prefix @param {string[]} changes */
const under = (prefix, changes) => changes.map((change) => prefix + change);
/** @param {string[][]} candidates */
const closest = (candidates) => candidates.reduce((best, c) => (c.length < best.length ? c : best));
/** @param {Type} type */
const show = (type) => checker.typeToString(type);
/** @param {Type} type */
const alternatives = (type) => (type.isUnion() ? type.types : [type]);
/** @param {Symbol} symbol */
const isOptional = (symbol) => !!(symbol.flags & ts.SymbolFlags.Optional);

/** Reports whether the package defines a type's members. @param {Type} type */
function isOwnObject(type) {
  if (type.isIntersection()) return true;
  if (!(type.flags & ts.TypeFlags.Object) || checker.isTupleType(type)) return false;
  return !!(type.symbol.flags & ts.SymbolFlags.TypeLiteral) ||
    !!type.symbol.declarations?.some((d) => declarations.has(d.getSourceFile().fileName));
}

/** @param {Type} type */
function publicProperties(type) {
  return type.getProperties().filter((p) => !p.name.startsWith("#") && !(p.flags & ts.SymbolFlags.Prototype) &&
    !(p.valueDeclaration && ts.getCombinedModifierFlags(p.valueDeclaration) & ts.ModifierFlags.Private));
}

/** @param {Type} type @returns {string[]} */
function baseClasses(type) {
  return type.isClassOrInterface() && type.symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Variable)
    ? checker.getBaseTypes(type).flatMap((base) => [base.symbol.name, ...baseClasses(base)])
    : [];
}

/** The pairs of types that were compared. Types can be recursive. @type {Map<Type, Map<Type, string[][]>>} */
const compared = new Map();

/**
 * Returns the changes from `old` to `now`. `input` means that the package's user supplies the value.
 * @param {Type} old @param {Type} now @param {boolean} input @returns {string[]}
 */
function compare(old, now, input) {
  if (old === now) return [];
  const row = compared.get(old) ?? new Map();
  const results = row.get(now) ?? [];
  compared.set(old, row.set(now, results));
  if (!results[+input]) {
    results[+input] = [];
    results[+input] = (old.isUnion() || now.isUnion() ? compareUnions : compareSingle)(old, now, input);
  }
  return results[+input];
}

/** @param {Type} old @param {Type} now @param {boolean} input */
function compareUnions(old, now, input) {
  const changes = [];
  const added = new Set(alternatives(now));
  for (const before of alternatives(old)) {
    const similar = alternatives(now).filter((after) => isOwnObject(after) === isOwnObject(before));
    const candidates = similar.length ? similar : alternatives(now);
    const results = candidates.map((after) => compare(before, after, input));
    const best = closest(results);
    added.delete(candidates[results.indexOf(best)]);
    changes.push(...(best.length && !isOwnObject(before) ? [`: no longer includes ${show(before)}`] : best));
  }
  for (const after of input ? [] : added) {
    // A new state or reason is an addition. A new kind of value, such as undefined, is not.
    const extendsEnum = after.isLiteral() && alternatives(old).some((before) => before.flags === after.flags);
    if (!extendsEnum) changes.push(`: can now be ${show(after)}`);
  }
  return changes;
}

/** @param {Type} old @param {Type} now @param {boolean} input */
function compareSingle(old, now, input) {
  if (isOwnObject(old) && isOwnObject(now)) return compareObjects(old, now, input);
  if (old.isTypeParameter() && now.isTypeParameter()) {
    return compare(old.getConstraint() ?? checker.getUnknownType(), now.getConstraint() ?? checker.getUnknownType(), true);
  }
  const [a, b] = /** @type {import("typescript").TypeReference[]} */ ([old, now]);
  if (old.flags & now.flags & ts.TypeFlags.Object && a.target && a.target === b.target) { // such as Promise<T>
    const after = checker.getTypeArguments(b);
    return checker.getTypeArguments(a).slice(0, a.target.typeParameters?.length).flatMap((t, i) => compare(t, after[i], input));
  }
  const widened = input && checker.isTypeAssignableTo(old, now);
  return widened || show(old) === show(now) ? [] : [`: changed from ${show(old)} to ${show(now)}`];
}

/** @param {Type} old @param {Type} now @param {boolean} input */
function compareObjects(old, now, input) {
  const changes = baseClasses(old).filter((base) => !baseClasses(now).includes(base)).map((base) => `: no longer extends ${base}`);
  const remaining = new Map(publicProperties(now).map((p) => [checker.symbolToString(p), p]));
  for (const before of publicProperties(old)) {
    const name = checker.symbolToString(before);
    const after = remaining.get(name);
    remaining.delete(name);
    if (!after) {
      changes.push(`.${name}: removed`);
    } else if (isOptional(before) === input && isOptional(after) !== input) {
      changes.push(`.${name}: is now ${input ? "required" : "optional"}`);
    } else {
      changes.push(...under(`.${name}`, compare(checker.getTypeOfSymbol(before), checker.getTypeOfSymbol(after), input)));
    }
  }
  // Users pass instances of a class back, but cannot have written them as literals.
  if (input && !old.isClass()) {
    for (const [name, p] of remaining) if (!isOptional(p)) changes.push(`.${name}: new required property`);
  }
  for (const { keyType, type } of checker.getIndexInfosOfType(old)) {
    const after = checker.getIndexInfosOfType(now).find((info) => info.keyType === keyType);
    changes.push(...under(`[${show(keyType)}]`, after ? compare(type, after.type, input) : [": removed"]));
  }
  for (const kind of [ts.SignatureKind.Call, ts.SignatureKind.Construct]) {
    for (const before of checker.getSignaturesOfType(old, kind)) {
      const results = checker.getSignaturesOfType(now, kind).map((after) => compareSignatures(before, after, input));
      changes.push(...(results.length ? closest(results) : ["(): removed"]));
    }
  }
  return changes;
}

/** @param {Signature} old @param {Signature} now @param {boolean} callback */
function compareSignatures(old, now, callback) {
  /** @param {Symbol} p */
  const declaration = (p) => /** @type {import("typescript").ParameterDeclaration} */ (p.valueDeclaration);
  /** @param {Symbol | undefined} p */
  const required = (p) => !!p && !declaration(p).dotDotDotToken && !checker.isOptionalParameter(declaration(p));
  const changes = under("()", compare(old.getReturnType(), now.getReturnType(), callback));
  old.parameters.forEach((before, i) => {
    const after = now.parameters[i];
    changes.push(...under(`(${before.name})`,
      after ? compare(checker.getTypeOfSymbol(before), checker.getTypeOfSymbol(after), !callback) : [": removed"]));
  });
  now.parameters.forEach((after, i) => {
    if (!callback && required(after) && !required(old.parameters[i])) changes.push(`(${after.name}): is now required`);
  });
  return changes;
}

/** @param {string} released @param {string} current */
function breaks(released, current) {
  const exported = exportsOf(current);
  const changes = [...exportsOf(released)].flatMap(([name, old]) => {
    const now = exported.get(name);
    if (!now) return [`${name}: removed`];
    if (old.isValue && !now.isValue) return [`${name}: is now only a type`];
    const found = old.isValue ? compare(checker.getTypeOfSymbol(old.symbol), checker.getTypeOfSymbol(now.symbol), false) : [];
    if (!(old.symbol.flags & ts.SymbolFlags.Type)) return under(name, found);
    const [before, after] = [old, now].map(({ symbol }) => checker.getDeclaredTypeOfSymbol(symbol));
    // Where a signature uses a type, it is compared in that direction. By itself, it may fit either.
    return under(name, [...found, ...closest([compare(before, after, false), compare(before, after, true)])]);
  });
  return [...new Set(changes)].sort();
}

const reports = [];
for (let i = 0; i < roots.length; i += 2) {
  reports.push(entryPoints(roots[i]).flatMap((file) => breaks(file, path.join(roots[i + 1], path.relative(roots[i], file)))));
}
console.log(JSON.stringify(reports));
