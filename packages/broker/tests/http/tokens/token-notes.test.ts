import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { TokenFolder } from '../../../src/http/tokens/token-folder.ts';
import { TokenNotes } from '../../../src/http/tokens/token-notes.ts';

describe('notes about tokens', () => {
  it('are handed over one after the other, the oldest first', async () => {
    const dataFolder = await mkdtemp(join(tmpdir(), 'lanemq-notes-'));
    try {
      const folder = new TokenFolder(dataFolder);
      await folder.key();
      const facts = { method: 'command', at: new Date().toISOString(), user: null, address: null, tokens: [] };
      for (let i = 0; i < 5; i++) await folder.addNote(JSON.stringify({ action: 'token.create', ...facts }));
      const { notes } = await folder.list();
      const seen: string[] = [];
      await new Promise<void>((resolve) => {
        const take = async (): Promise<void> => {
          const { notes: left } = await folder.list();
          seen.push(`${notes.length - left.length} before`);
          for (let i = 0; i < 20; i++) await setImmediate();
          if (seen.length === notes.length) resolve();
        };
        new TokenNotes(folder, new Set(), take, assert.fail).look(new Set(), notes);
      });
      assert.deepEqual(seen, ['0 before', '1 before', '2 before', '3 before', '4 before']);
    } finally {
      await rm(dataFolder, { recursive: true });
    }
  });
});
