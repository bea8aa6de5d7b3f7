/** Compiles the broker's WebAssembly kernel into the module that `codec/kernel-code.d.ts` declares. */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const source = new URL('../packages/broker/kernel/kernel.ts', import.meta.url);
const target = new URL('../packages/broker/dist/src/codec/kernel-code.js', import.meta.url);
const flags = ['-O3', '--enable', 'simd', '--runtime', 'stub', '--initialMemory', '4', '--maximumMemory', '4'];

/** @type {() => Promise<void>} */
export async function buildKernel() {
  // The compiler takes seconds to load, so it runs only after a change.
  const mark = `// ${createHash('sha256').update(readFileSync(source)).update(flags.join()).digest('hex')}\n`;
  if (existsSync(target) && readFileSync(target, 'utf8').startsWith(mark)) return;
  const { main } = await import('assemblyscript/asc');
  const baseDir = fileURLToPath(new URL('.', source));
  const { error } = await main(['kernel.ts', '--baseDir', baseDir, '--outFile', 'kernel.wasm', ...flags], {
    stderr: process.stderr,
    writeFile: (_, code) => writeFileSync(target, `${mark}export const kernelCode = new Uint8Array([${code}]);\n`),
  });
  if (error) throw error;
}
