/** Summarises a document, and publishes the summary once a person approves it. Run it with `lanemq worker`. */
import { writeFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { App, typed } from 'lanemq/tasks';

const wordMs = Number(process.env['WORD_MS'] ?? 300);
const log = (line: string) => process.stdout.write(`${line}\n`);

export const app = new App();
// With a short lease, another worker soon resumes the job of one that was killed.
const documents = app.queue('documents', { lease: '5s' });

function split(text: string): string[] {
  log('splitting');
  return text.trim().split(/\n\s*\n/);
}

/** Stands for OCR. It returns the first sentence. */
const readPage = documents.task({ name: 'read-page', input: typed<{ page: string }>() }, async ({ page }) => {
  log('reading a page');
  await pause(500);
  return page.split(/(?<=\.)\s/)[0];
});

/** Stands for a language model that streams its response. */
async function writeDraft(sentences: string[], write: (chunk: string) => void): Promise<string> {
  log('drafting');
  const draft = sentences.join(' ');
  for (const word of draft.split(/(?= )/)) {
    write(word);
    await pause(wordMs);
  }
  return draft;
}

/** Runs again if the worker dies before the step is stored. The key stays the same, so there is still one file. */
async function publish(draft: string, key: string): Promise<string> {
  log('publishing');
  const file = `summary-${key}.txt`;
  await writeFile(file, draft);
  return file;
}

export const summarise = documents.task(
  { name: 'summarise', input: typed<{ text: string }>() },
  async ({ text }, job) => {
    const pages = await job.step('split', () => split(text));
    const readings = pages.map((page) => readPage.prepare({ page }));
    const sentences = await job.gather('read', readings);
    job.write(`Summary of ${pages.length} pages:\n`);
    const draft = await job.step('draft', () => writeDraft(sentences, job.write));
    const approved = await job.waitFor('review', { timeout: '3d', schema: typed<boolean>() });
    const file = approved ? await job.step('publish', () => publish(draft, job.stepKey('publish'))) : null;
    job.write(file === null ? '\nRejected.' : `\nPublished as ${file}.`);
    return file;
  },
);
