/** POST /internal/folder, or /internal/shards/N/folder: another broker copies the data folder of this one, see peer-disk.ts. */

import type { FolderRequest } from '../../cluster/transport/peer/peer-disk.ts';
import type { LentFolder } from '../../engine/mod.ts';
import type { Call } from '../call.ts';
import { parseJson, SmallBodyExchange } from '../exchange/small-body.ts';

export class FolderExchange extends SmallBodyExchange {
  protected readonly bodyName = 'bad request for the data directory';
  readonly #folder: LentFolder;

  constructor(call: Call, folder: LentFolder) {
    super(call);
    this.#folder = folder;
  }

  protected received(body: Uint8Array): void {
    // Only brokers with the token of the cluster get here.
    this.#answer(parseJson(body) as FolderRequest).catch((error: Error) => this.fail('internal', error.message));
  }

  async #answer(request: FolderRequest): Promise<void> {
    switch (request.op) {
      case 'list':
        this.answerValue(200, await this.#folder.list(request.folder));
        return;
      case 'open': {
        const file = await this.#folder.open(request.path);
        if (file === null) this.fail('not_found', `there is no ${request.path}`);
        else this.answerValue(200, file);
        return;
      }
      case 'read': {
        const bytes = await this.#folder.read(request.id, request.position, request.length);
        if (bytes === null) this.fail('not_found', 'the file was released after an idle timeout');
        else this.answerBytes(200, 'application/octet-stream', bytes);
        return;
      }
      case 'close':
        await this.#folder.close(request.id);
        this.answerEmpty();
        return;
    }
  }
}
