// The stored files as they are now.

import { Card, Empty } from "../../ui/layout";
import { Browser } from "./Browser";
import { Upload } from "./Upload";

interface Props {
  changed?: number | null;
  onChanged: () => void;
}

export function Folders({ changed, onChanged }: Props) {
  return (
    <Card
      title="Folders"
      about={
        <>
          For a folder, a link or a large file, use <code>pocketmesh storage put</code> and{" "}
          <code>get</code>.
        </>
      }
    >
      <Browser
        changed={changed}
        tools={(folder) => <Upload folder={folder} onStored={onChanged} />}
        empty={
          <Empty title="Nothing is here">
            Drop a file above, or use <code>pocketmesh storage s3</code> for restic and rclone.
          </Empty>
        }
      />
    </Card>
  );
}
