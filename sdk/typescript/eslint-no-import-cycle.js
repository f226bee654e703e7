// An ESLint rule that reports import cycles. Unlike import/no-cycle, it counts type-only imports.

import { readFileSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";

import ts from "typescript";

/** Returns the source files that a file imports or re-exports, including with import(). */
function importsOf(file, text = readFileSync(file, "utf8")) {
  return ts.preProcessFile(text).importedFiles
    .filter(({ fileName }) => fileName.startsWith("."))
    .map(({ fileName, pos }) => ({ path: resolve(dirname(file), fileName.replace(/\.js$/, ".ts")), pos }))
    .filter(({ path }) => ts.sys.fileExists(path)); // tsc reports the others
}

/** Returns a chain of imports from one file to another, or undefined if there is none. */
function findChain(from, to, visited) {
  if (from === to) return [to];
  if (visited.has(from)) return undefined;
  visited.add(from);
  for (const { path } of importsOf(from)) {
    const chain = findChain(path, to, visited);
    if (chain) return [from, ...chain];
  }
  return undefined;
}

export default {
  meta: { type: "problem", schema: [] },
  create: (context) => ({
    Program() {
      const { filename, sourceCode } = context;
      const visited = new Set();
      for (const { path, pos } of importsOf(filename, sourceCode.text)) {
        const chain = findChain(path, filename, visited);
        if (!chain) continue;
        const cycle = [filename, ...chain].map((file) => basename(file)).join(" -> ");
        context.report({ loc: sourceCode.getLocFromIndex(pos), message: `Import cycle: ${cycle}` });
      }
    },
  }),
};
